// The causes of failures, by which programs decide what to do. No other code
// may decide by a failure's text.
#ifndef PARLEY_COMMON_WIRE_FAILURE_H_
#define PARLEY_COMMON_WIRE_FAILURE_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

v1::Cause MakeCause(v1::Cause::Code code, int64_t round = 0);

// Returns the name of `code`, or an empty string if it says nothing.
std::string NameOfCause(v1::Cause::Code code);
// The reverse. The result has no code if `name` is empty or unknown.
v1::Cause CauseNamed(const std::string& name);

// Returns `error` with a cause attached. Reword it only with WithText.
absl::Status WithCause(absl::Status error, v1::Cause::Code code,
                       int64_t round = 0);

// Returns `error` with another text. It keeps its code, cause and marks.
absl::Status WithText(const absl::Status& error, absl::string_view text);

// Returns the error "training diverged: DETAILS", with its cause.
absl::Status DivergedError(absl::string_view details);

// Returns the cause that WithCause has attached. Its code is OTHER if there is
// none. The cause of a message is simply its field `cause`.
v1::Cause CauseOf(const absl::Status& error);

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_FAILURE_H_
