#include "modules/statistics/validation/validator.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "modules/statistics/fit/newton.h"

namespace parley {

Validator::Validator(const v1::Validation& settings, int64_t min_rows)
    : settings_(settings), min_rows_(min_rows) {
  question_.set_step(1);
  question_.set_follow_up(settings.has_horizon());
  question_.add_slope_model(0);
  if (!settings.time().empty()) return;
  question_.add_slope_model(0);
  question_.add_intercept_model(0);
}

bool Validator::done() const {
  return question_.bin_edges().empty() && question_.group_edges().empty() &&
         question_.slope_model().empty() && question_.intercept_model().empty();
}

void Validator::Step(bool slope, const Derivatives& at) {
  constexpr uint32_t kMaxSteps = 50;
  CalibrationFit& fit = slope ? slope_ : intercept_;
  auto& next = slope ? *question_.mutable_slope_model()
                     : *question_.mutable_intercept_model();
  const int terms = next.size();
  const FitDesign design = {CalibrationShape(settings_, slope),
                            std::vector<DesignTerm>(terms)};
  *fit.state.mutable_coefficients() = std::exchange(next, {});
  const auto solution = TakeNewtonStep(design, at, fit.state);
  if (!solution.ok()) return;  // The result says that it has no estimate.
  if (!solution->has_value()) {
    if (question_.step() < kMaxSteps) next = fit.state.coefficients();
    return;
  }
  const double variance =
      settings_.numeric()
          ? -2 * at.log_likelihood / static_cast<double>(at.rows - terms)
          : 1;
  for (int i = 0; i < terms; ++i) {
    fit.terms.emplace_back(
        (*solution)->coefficients[i],
        std::sqrt(variance * (*solution)->inverse[i * terms + i]));
  }
}

// Sites may have moved rows to a neighbouring group, and left too few behind.
void Validator::TakeGroups(const ValidationSums& sums) {
  const auto least = static_cast<double>(std::max<int64_t>(min_rows_, 1));
  const bool has_follow_up = !sums.follow_up.empty();
  if (has_follow_up) sums_.follow_up = {sums.follow_up[0]};
  double remaining = total(ValidationSums::kRows);
  for (size_t i = 0; i < sums.groups.size(); ++i) {
    if (i == 0 || std::min(sums_.groups.back().rows, remaining) >= least) {
      sums_.groups.emplace_back();
      if (has_follow_up) sums_.follow_up.emplace_back();
    }
    sums_.groups.back().Add(sums.groups[i]);
    remaining -= sums.groups[i].rows;
    has_moved_groups_ = has_moved_groups_ ||
                        sums.groups[i].rows > 1.5 * planned_rows_[i] + least;
    if (!has_follow_up) continue;
    sums_.follow_up.back().at_risk += sums.follow_up[i + 1].at_risk;
    sums_.follow_up.back().cut_short += sums.follow_up[i + 1].cut_short;
  }
}

absl::Status Validator::Take(const ValidationSums& sums) {
  if (question_.step() == 1) sums_.totals = sums.totals;
  if (total(ValidationSums::kRows) < static_cast<double>(min_rows_)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the sites have fewer than ", min_rows_,
        " rows with a prediction and an outcome (describe.min_rows)"));
  }
  if (sums.totals != sums_.totals) {
    return absl::FailedPreconditionError(
        "a site's data has changed during the validation; start a new run");
  }
  if (sums.slope) Step(true, *sums.slope);
  if (sums.intercept) Step(false, *sums.intercept);
  v1::Validation binned = settings_;
  if (block_rows_ > 1) binned.clear_thresholds();
  if (question_.step() == 1 &&
      (PredictsRisks(settings_) || settings_.numeric())) {
    for (const double edge : PredictionEdges(binned, sums))
      question_.add_bin_edges(edge);
  } else if (!sums.bins.empty()) {
    histogram_.emplace(binned, sums, min_rows_, block_rows_);
    sums_.binning_error = sums.binning_error;
    const auto& edges = histogram_->group_edges();
    planned_rows_.resize(edges.size());
    for (int i = 0; i < std::ssize(sums.bins); ++i) {
      const auto end = std::ranges::upper_bound(edges, question_.bin_edges(i));
      if (end != edges.begin())
        planned_rows_[end - edges.begin() - 1] += sums.bins[i].rows;
    }
    question_.clear_bin_edges();
    for (const double edge : edges) question_.add_group_edges(edge);
  } else if (!sums.groups.empty()) {
    TakeGroups(sums);
    question_.clear_group_edges();
  }
  question_.set_step(question_.step() + 1);
  return absl::OkStatus();
}

v1::SiteValidation Validator::Measures() const {
  using enum ValidationSums::Total;
  v1::SiteValidation measures;
  const auto add = [&measures](const char* name,
                               std::pair<double, double> value) {
    if (!std::isfinite(value.first)) return;
    v1::SiteValidation::Measure& measure = *measures.add_measures();
    measure.set_name(name);
    measure.set_estimate(value.first);
    measure.set_standard_error(value.second);
  };
  const double n = total(kRows);
  add("rows", {n, NAN});
  if (!settings_.numeric()) add("events", {total(kEvents), NAN});
  if (!sums_.follow_up.empty())
    add("at_risk", {sums_.follow_up[0].at_risk, NAN});
  // The variance is that of the infinitesimal jackknife, as in R's
  // survival::concordance. Each pair is counted at both of its rows.
  const double c = total(kConcordant) / total(kPairs);
  add("concordance",
      {c, std::sqrt(total(kConcordantSquares) - 2 * c * total(kPairProducts) +
                    c * c * total(kPairSquares)) /
              (total(kPairs) / 2)});
  if (!slope_.terms.empty()) add("slope", slope_.terms[0]);
  if (slope_.terms.size() > 1) add("line_intercept", slope_.terms[1]);
  if (!intercept_.terms.empty()) add("intercept", intercept_.terms[0]);
  if (!histogram_) return measures;

  const double observed = total(kObserved) / n;
  const double predicted = total(kPredicted) / n;
  const double variance = total(kObservedSquares) / n - observed * observed;
  const double error = total(kSquaredErrors) / n;
  const double explained =
      variance > 1e-14 * observed * observed ? 1 - error / variance : NAN;
  add("observed", {observed, NAN});
  add("predicted", {predicted, NAN});
  if (settings_.numeric()) {
    add("rmse", {std::sqrt(error), NAN});
    add("mae", {total(kAbsoluteErrors) / n, NAN});
    add("r_squared", {explained, NAN});
    return measures;
  }
  const double observed_error =
      std::sqrt(settings_.has_horizon() ? total(kObservedVariance)
                                        : n * variance) /
      n;
  add("observed_expected", {observed / predicted, observed_error / predicted});
  add("auc", histogram_->Auc(sums_.binning_error));
  add("brier",
      {error,
       std::sqrt((total(kSquaredErrorSquares) / n - error * error) / (n - 1))});
  add("scaled_brier", {explained, NAN});
  add("log_loss", {total(kLogLoss) / n, NAN});
  return measures;
}

}  // namespace parley
