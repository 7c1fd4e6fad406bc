// The defaults that the .proto files state with the option `setting`.
#ifndef PARLEY_COMMON_CONFIG_STATED_DEFAULTS_H_
#define PARLEY_COMMON_CONFIG_STATED_DEFAULTS_H_

#include <google/protobuf/message.h>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {

// Gives each unset field of `message`, and of the messages in it, its stated
// default. Lists get no elements, and the only messages that are created are
// the default choices of oneofs. The fields in `skip`, named as in
// "RunConfig.cohort", are left as they are, with all that they contain.
void FillStatedDefaults(google::protobuf::Message* message,
                        absl::Span<const absl::string_view> skip = {});

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_STATED_DEFAULTS_H_
