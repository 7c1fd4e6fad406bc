// Redacts the errors that a client reports to its coordinator.
#ifndef PARLEY_CLIENT_SESSION_DISCRETION_H_
#define PARLEY_CLIENT_SESSION_DISCRETION_H_

#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Returns `reason`, cut to 2000 bytes, with all single-quoted text replaced by
// '...'. Errors quote data values that way, and those must not leave the site.
std::string WithoutValues(absl::string_view reason);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_DISCRETION_H_
