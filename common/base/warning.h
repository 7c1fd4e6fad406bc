// A doubt about a run's settings, data or result. Programs act on its code, and
// people read its text. common/report/WARNINGS.md lists the codes.
#ifndef PARLEY_COMMON_BASE_WARNING_H_
#define PARLEY_COMMON_BASE_WARNING_H_

#include <compare>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"

namespace parley {

// The fields are those of warning.proto.
struct Warning {
  auto operator<=>(const Warning&) const = default;

  std::string code = {};
  std::string subject = {};
  std::string text = {};
  bool is_public = false;
};
using Warnings = std::vector<Warning>;

inline constexpr char kSiteLeftOut[] = "site_left_out";
inline constexpr char kRareRows[] = "rare_rows";

// Returns a warning that every member of the run may read. Of a site's data, it
// may have only what that site's survey has released. Its text is the
// concatenation of `parts`.
template <typename... Parts>
Warning PublicWarning(absl::string_view code, absl::string_view subject,
                      const Parts&... parts) {
  return {std::string(code), std::string(subject), absl::StrCat(parts...),
          true};
}

// The same for one that stays with the site or the analysts where it arose.
template <typename... Parts>
Warning PrivateWarning(absl::string_view code, absl::string_view subject,
                       const Parts&... parts) {
  return {std::string(code), std::string(subject), absl::StrCat(parts...)};
}

// Returns whether a warning of this kind may quote categories or statistics.
inline bool QuotesSurvey(const Warning& warning) {
  return warning.code == "column_values" || warning.code == "outcome_values" ||
         warning.code == "foreign_values" || warning.code == "sites_disagree";
}

// Returns an object with the keys "code", "subject", "text" and "is_public".
Json WarningToJson(const Warning& warning);
Json WarningsToJson(const Warnings& warnings);

// The reverse. Parley 0.6 and earlier stored only a text, which was public.
Warning WarningOfJson(const Json& json);
Warnings WarningsOfJson(const Json& list);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_WARNING_H_
