#include "modules/statistics/cli/same_rows.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

absl::Status FoldRowsChanged(absl::string_view evidence) {
  return absl::FailedPreconditionError(absl::StrCat(
      "the data has changed during the cross-validation (", evidence,
      "), so its folds cannot be compared; run it again"));
}

}  // namespace

absl::StatusOr<v1::RowFlow> RowCountCheck::Add(const Json& result,
                                               const std::string& selection) {
  PARLEY_ASSIGN_OR_RETURN(
      const v1::Provenance provenance,
      ProvenanceFromJson(MemberOrNull(result, "provenance")));
  if (!provenance.omitted_sites().empty())
    return absl::FailedPreconditionError(
        absl::StrCat("a cross-validation needs every site in each of its runs, "
                     "but left out site ",
                     provenance.omitted_sites(0).name(), ", because ",
                     provenance.omitted_sites(0).reason()));

  std::map<std::string, int64_t> counts;
  std::vector<std::string> summed;  // A secure sum has only their total.
  for (const v1::Provenance::Site& site : provenance.sites()) {
    if (site.has_flow()) {
      counts["rows at " + site.name()] = site.flow().offered();
    } else {
      summed.push_back(site.name());
    }
  }
  if (provenance.has_flow() && !summed.empty())
    counts["rows at " + absl::StrJoin(summed, ", ")] =
        provenance.flow().offered();
  if (!selection.empty())
    counts["rows scored in " + selection] = provenance.flow().used();
  for (const auto& [what, rows] : counts) {
    if (const int64_t first = counts_.emplace(what, rows).first->second;
        first != rows)
      return FoldRowsChanged(
          absl::StrCat(what, ": ", first, " at first, ", rows, " now"));
  }
  return provenance.flow();
}

absl::Status CheckSameMeasures(const v1::SiteValidation& first,
                               const v1::SiteValidation& last) {
  const auto is_same = [](const auto& a, const auto& b) {
    // Rounding errors can move a row into another of the AUC's bins.
    return a.name() == "auc" || std::abs(a.estimate() - b.estimate()) <=
                                    1e-7 * (1 + std::abs(a.estimate()));
  };
  if (std::ranges::equal(first.measures(), last.measures(), is_same))
    return absl::OkStatus();
  return FoldRowsChanged(
      "the same model has other measures at its end than at its start");
}

}  // namespace parley
