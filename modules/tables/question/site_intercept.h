// Lets a model carry each site's intercept in a form that only that site can
// read. modules/statistics/METHODS.md has the format.
#ifndef PARLEY_MODULES_TABLES_QUESTION_SITE_INTERCEPT_H_
#define PARLEY_MODULES_TABLES_QUESTION_SITE_INTERCEPT_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {

// An upper bound on the size of an entry of Fit.sealed_intercepts.
inline constexpr size_t kMaxSealedInterceptBytes = 256;

// Gives this process a secret key, which is created in `state_folder` when it
// is first needed. If that is empty, the key lasts as long as the process.
// Without this call the key is public, which suits a user's own files.
void UseSecretInterceptKey(const std::string& state_folder);

// Returns the site's entry of Fit.sealed_intercepts, or the error of the key's
// file. Equal arguments give equal entries. Thread-safe.
absl::StatusOr<std::string> SealIntercept(absl::string_view site,
                                          absl::Span<const double> coefficients,
                                          double intercept);

// The reverse. Returns FailedPrecondition if the entry was sealed with another
// key or for other coefficients. Thread-safe.
absl::StatusOr<double> UnsealIntercept(absl::string_view entry,
                                       absl::Span<const double> coefficients);

// Returns the name of the site that an entry belongs to.
inline absl::string_view SiteOfIntercept(absl::string_view entry) {
  return entry.substr(0, entry.rfind(' '));
}

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_SITE_INTERCEPT_H_
