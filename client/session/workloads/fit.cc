// local.newton at a site.
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "client/sdk/likelihood_trainer.h"
#include "client/session/site.h"
#include "client/session/workloads/site_workload.h"
#include "common/config/complaints.h"
#include "common/config/ranges.h"
#include "common/config/workloads/kinds.h"
#include "common/statistics/fit_design.h"

namespace parley {
namespace {

absl::Status AllowsFitTrainer(const v1::Site& site, Trainer& trainer) {
  const LikelihoodTrainer* const fit = trainer.AsLikelihood();
  if (fit == nullptr) return absl::OkStatus();
  const FitShape& shape = fit->shape();
  const int64_t coefficients =
      shape.features + (shape.intercept == FitShape::Intercept::kNone ? 0 : 1);
  // The coordinator hears this, so it does not state the number of rows.
  if (shape.weights && fit->rows() < static_cast<double>(MinRowsOf(site))) {
    return RefusedBySite(
        absl::StrCat("the fit's weights leave this site fewer than ",
                     MinRowsOf(site), " effective rows"),
        "min_rows");
  }
  if (fit->rows() <
      site.min_rows_per_term() * static_cast<double>(coefficients)) {
    return RefusedBySite(
        absl::StrCat("the fit has ", coefficients,
                     " coefficients, and this site has too few training rows "
                     "for that many: it requires ",
                     FormatNumber(site.min_rows_per_term()), " for each"),
        "min_rows_per_term");
  }
  return AllowsUpdate(site, DerivativesBytes(shape));
}

SumSettings FitSumSettings(const v1::RunConfig& config) {
  if (!FitsExactly(config)) return {};
  return {.newton = FitShapeOf(config)};
}

}  // namespace

SiteWorkload FitAtSite() {
  return {.allows_trainer = AllowsFitTrainer, .sum_settings = FitSumSettings};
}

}  // namespace parley
