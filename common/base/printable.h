// Sanitizes untrusted text for logs and messages.
#ifndef PARLEY_COMMON_BASE_PRINTABLE_H_
#define PARLEY_COMMON_BASE_PRINTABLE_H_

#include <cstddef>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Returns `text` cut to `most` bytes and escaped as by VisibleText.
std::string Printable(absl::string_view text, size_t most = 300);

// Returns a data value in single quotes, with the quotes in it doubled. Clients
// remove such values from the errors that they send to the coordinator.
std::string QuoteValue(absl::string_view value);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_PRINTABLE_H_
