#include "modules/statistics/fit/baselines.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/data/spelling.h"
#include "modules/statistics/description/site_rates.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

// Builds the baseline of one horizon from those of its strata.
class BaselineBuilder {
 public:
  // `origin` is the model's score for a row whose terms are all 0.
  BaselineBuilder(const v1::Fit& fit, double horizon, double origin)
      : fit_(fit), horizon_(horizon), origin_(origin) {}

  // The label is empty if the sums are over all strata.
  void Add(const std::string& label, const BaselineSums& sums) {
    if (!(sums[kRows] > 0)) return;
    total_.Add(sums.sums);
    std::string where;
    if (!label.empty()) {
      v1::BaselineHazard& one = *result_.add_strata();
      for (const absl::string_view value :
           absl::StrSplit(absl::StripSuffix(label, "\n"), '\n'))
        one.add_stratum(std::string(value));
      Fill(sums, one);
      where = " in stratum " + absl::StrJoin(one.stratum(), "/");
      names_.push_back(absl::StrJoin(one.stratum(), "/"));
    }
    if (FewAreAtRisk(sums[kAtRisk], sums[kRows]))
      few_.push_back(absl::StrCat(Count(sums[kAtRisk]), " of ",
                                  Count(sums[kRows]), where));
    if (sums[kRisk] == 0)
      return Caution("there is no event by time ", horizon_, where,
                     ", so its risk is estimated as 0");
    // Pearson's statistic for equal hazards at the sites.
    dispersion_ += sums[kEvents] * (sums[kRiskTimesHazard] * sums[kExposure] /
                                        (sums[kRisk] * sums[kRisk]) -
                                    1);
    degrees_ += sums[kSites] - 1;
  }

  absl::StatusOr<v1::BaselineHazard> Build() {
    if (total_[kRisk] == 0) {
      return absl::FailedPreconditionError(absl::StrCat(
          total_[kRows] == 0 ? "no site's follow-up reaches"
                             : "there is no event by",
          " the horizon ", horizon_,
          "; choose another --horizon (local.newton.horizons), in the unit of ",
          fit_.time()));
    }
    Fill(total_, result_);
    if (result_.rows() < fit_.rows()) {
      Caution("the baseline hazard at time ", horizon_, " uses only ",
              result_.rows(), " of the ", fit_.rows(),
              " rows, and may not hold for the others. The follow-up of their "
              "site or stratum does not include that time",
              result_.strata().empty()
                  ? ""
                  : ", or their stratum is too small at their site; a stratum "
                    "without a baseline gets no risk");
    }
    if (const std::string doubt = DoubtSpellings("the strata", names_);
        !doubt.empty())
      Caution(doubt, ", and have separate baselines at time ", horizon_);
    if (!result_.has_at_risk()) {
      Caution("Parley 0.5 began this fit, so the baseline hazard at time ",
              horizon_,
              " is not checked for few rows at risk or for differences between "
              "the sites");
      return result_;
    }
    if (!few_.empty()) {
      Caution("risks by time ", horizon_,
              " are unreliable, because few rows are still at risk then (",
              ListNames(few_), "); choose an earlier horizon");
    } else if (total_[kRowsWithFewAtRisk] > total_[kRows] / 4) {
      Caution("risks by time ", horizon_, " are unreliable, because ",
              Count(total_[kRowsWithFewAtRisk]), " of the ", result_.rows(),
              " rows are in sites or strata that have few still at risk then "
              "(all have ",
              result_.at_risk(), " together); choose an earlier horizon");
    }
    if (RatesDiffer(dispersion_, total_[kEvents], degrees_)) {
      Caution("the sites' baseline hazards differ at time ", horizon_,
              ", so a predicted risk lies between theirs and may be far from a "
              "site's own; for those, add "
              "strata(hospital) with a column that names the site, such as the "
              "derived column hospital = site(), which needs a fit without a "
              "secure sum");
    }
    return result_;
  }

 private:
  using enum BaselineSums::Sum;

  uint32_t Count(double sum) const {
    return static_cast<uint32_t>(std::clamp<double>(sum, 0, fit_.rows()));
  }

  template <typename... Parts>
  void Caution(const Parts&... parts) {
    result_.add_cautions(absl::StrCat(parts...));
  }

  void Fill(const BaselineSums& sums, v1::BaselineHazard& baseline) const {
    baseline.set_time(horizon_);
    baseline.set_model_hazard(sums[kRisk] / sums[kExposure]);
    baseline.set_log_hazard(std::log(baseline.model_hazard()) + origin_);
    baseline.set_rows(Count(sums[kRows]));
    if (sums[kSites] > 0) baseline.set_at_risk(Count(sums[kAtRisk]));
  }

  const v1::Fit& fit_;
  const double horizon_, origin_;
  BaselineSums total_;
  double dispersion_ = 0, degrees_ = 0;
  std::vector<std::string> names_;  // Of all strata.
  std::vector<std::string> few_;    // The strata with few rows at risk.
  v1::BaselineHazard result_;
};

}  // namespace

std::vector<Syntax> StrataWithinSites(const std::string& formula) {
  std::vector<Syntax> strata = ParseFormula(formula).value_or(Formula()).strata;
  std::erase_if(strata, [](const Syntax& x) {
    return x.IsCall("site") || x.kind == Syntax::Kind::kText;
  });
  return strata;
}

absl::Status SetBaselines(const FitDesign& design,
                          const std::vector<bool>& used,
                          const std::vector<std::string>& strata,
                          const Derivatives& at, v1::Fit& fit) {
  const auto too_large = [] {
    return absl::FailedPreconditionError(
        "the relative hazards are too extreme for local.newton.horizons: "
        "centre the offset and the features");
  };
  const size_t size =
      strata.empty() ? BaselineSums::kUncheckedSums : BaselineSums::kSums;
  const auto labels = strata.empty() ? std::vector<std::string>(1) : strata;
  absl::Span<const double> rest = at.extras;
  if (at.overflows > 0 ||
      rest.size() != size * labels.size() * design.shape.horizons.size())
    return too_large();
  double origin = 0;
  for (int j = 0, shown = 0; j < design.shape.features; ++j) {
    if (used[j])
      origin -= fit.terms(shown++).coefficient() * design.terms[j].offset;
  }
  for (const double horizon : design.shape.horizons) {
    BaselineBuilder builder(fit, horizon, origin);
    for (const std::string& label : labels) {
      BaselineSums sums;
      sums.Add(rest.first(size));
      rest.remove_prefix(size);
      builder.Add(label, sums);
    }
    const absl::StatusOr<v1::BaselineHazard> baseline = builder.Build();
    if (!baseline.ok()) return baseline.status();
    if (!std::isfinite(baseline->log_hazard())) return too_large();
    *fit.add_baselines() = *baseline;
  }
  if (at.uniform_sites > 0) {
    fit.mutable_baselines(0)->add_cautions(absl::StrCat(
        "the baseline hazards are approximate at ", at.uniform_sites,
        " of the sites, where fewer than min_rows rows are at risk at a "
        "horizon, or have their event between it and another one. Those sites "
        "average the scores of neighbouring rows, and report so few at risk as "
        "0"));
  }
  return absl::OkStatus();
}

}  // namespace parley
