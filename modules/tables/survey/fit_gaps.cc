#include "modules/tables/survey/fit_gaps.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"

namespace parley {

const v1::SiteGap& GapOf(const v1::Fit& fit, const std::string& site) {
  const auto gap = std::ranges::find(fit.lacking(), site, &v1::SiteGap::site);
  return gap == fit.lacking().end() ? v1::SiteGap::default_instance() : *gap;
}

std::string GapText(const v1::SiteGap& gap) {
  if (gap.rows()) return "has no or too few complete rows that the run selects";
  std::vector<std::string> parts(gap.variables().begin(),
                                 gap.variables().end());
  for (const std::string& level : gap.levels())
    parts.push_back("the category " + level);
  return "lacks " + absl::StrJoin(parts, ", ");
}

absl::Status CheckAnyIsPooled(
    const google::protobuf::RepeatedPtrField<v1::SiteGap>& gaps,
    int64_t sites) {
  if (gaps.size() < sites || std::ranges::any_of(gaps, IsInPooledFit))
    return absl::OkStatus();
  std::string text;
  for (const v1::SiteGap& gap : gaps)
    absl::StrAppend(&text, gap.site(), " ", GapText(gap), "; ");
  return absl::FailedPreconditionError(absl::StrCat(
      "at least one site must have all that the formula needs, but ",
      Printable(text, 2000), "correct the formula or the filter"));
}

}  // namespace parley
