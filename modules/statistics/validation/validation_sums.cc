#include "modules/statistics/validation/validation_sums.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr double kBinUnit = 0x1p-20;

// A bin has all but the last.
constexpr std::array kGroupFields = {&PredictionBin::rows,
                                     &PredictionBin::cases,
                                     &PredictionBin::controls,
                                     &PredictionBin::case_squares,
                                     &PredictionBin::control_squares,
                                     &PredictionBin::predictions};
constexpr size_t kBinFields = kGroupFields.size() - 1;

}  // namespace

double ScoreOfPrediction(const v1::Validation& settings, double prediction) {
  if (!PredictsRisks(settings)) return prediction;
  const double p = std::clamp(prediction, 0x1p-53, 1 - 0x1p-53);
  return std::log(settings.has_horizon() ? -std::log1p(-p) : p / (1 - p));
}

double PredictionOfScore(const v1::Validation& settings, double score) {
  if (!PredictsRisks(settings)) return score;
  return settings.has_horizon() ? -std::expm1(-std::exp(score))
                                : 1 / (1 + std::exp(-score));
}

FitShape CalibrationShape(const v1::Validation& settings, bool slope) {
  if (!settings.time().empty()) return {.family = Family::kCox, .features = 1};
  return {.family = settings.numeric() ? Family::kLinear : Family::kLogistic,
          .features = 1,
          .intercept =
              slope ? FitShape::Intercept::kCommon : FitShape::Intercept::kNone,
          .offset = !slope};
}

void PredictionBin::Add(const PredictionBin& other) {
  for (const auto field : kGroupFields) this->*field += other.*field;
}

double ConcordantWeight(const std::vector<PredictionBin>& bins) {
  double concordant = 0;
  double controls = 0;
  for (const PredictionBin& bin : bins) {
    concordant += bin.cases * (controls + bin.controls / 2);
    controls += bin.controls;
  }
  return concordant;
}

Tally TallyValidation(const ValidationSums& sums) {
  std::vector<ExactSum> reals(1);
  reals[0].Add(sums.binning_error);
  for (const double x : sums.totals) reals.emplace_back().Add(x);
  for (const PredictionBin& group : sums.groups) {
    for (const auto field : kGroupFields)
      reals.emplace_back().Add(group.*field);
  }
  for (const HorizonCounts& rows : sums.follow_up) {
    // Only one of the last two counts applies, so they share an entry.
    for (const double x : {rows.at_risk, rows.thinly_followed + rows.cut_short})
      reals.emplace_back().Add(x);
  }
  std::vector<int64_t> counts;
  for (const PredictionBin& bin : sums.bins) {
    for (size_t i = 0; i < kBinFields; ++i)
      counts.push_back(std::llround(bin.*kGroupFields[i] / kBinUnit));
  }
  Tally tally;
  tally.SetReals(kValidationReals, reals);
  if (!counts.empty()) tally.SetCounts(kValidationBins, counts);
  if (sums.slope)
    tally.entries().merge(TallyDerivatives(*sums.slope, 1).entries());
  if (sums.intercept)
    tally.entries().merge(TallyDerivatives(*sums.intercept, 2).entries());
  return tally;
}

absl::StatusOr<ValidationSums> ValidationOfTally(
    const v1::Validation& settings, const v1::ValidationQuestion& question,
    const Tally& tally) {
  ValidationSums sums;
  sums.bins.resize(std::max(question.bin_edges_size() - 1, 0));
  sums.groups.resize(std::max(question.group_edges_size() - 1, 0));
  if (question.follow_up()) sums.follow_up.resize(1 + sums.groups.size());
  const std::vector<ExactSum> reals = tally.Reals(kValidationReals);
  const std::vector<int64_t> counts = tally.Counts(kValidationBins);
  const auto is_finite = [](const ExactSum& x) {
    return std::isfinite(x.ToDouble());
  };
  const auto is_count = [&reals](int total) {
    const double count = reals[1 + total].ToDouble();
    return count >= 0 && count < 1e12;
  };
  if (reals.size() != 1 + sums.totals.size() +
                          kGroupFields.size() * sums.groups.size() +
                          2 * sums.follow_up.size() ||
      counts.size() != kBinFields * sums.bins.size() ||
      !std::ranges::all_of(reals, is_finite) ||
      std::ranges::any_of(counts, [](int64_t n) { return n < 0; }) ||
      !is_count(ValidationSums::kRows) ||
      !is_count(ValidationSums::kFilteredOut) ||
      !is_count(ValidationSums::kIncomplete)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the sums of the "
        "validation are missing or invalid");
  }
  auto real = reals.begin();
  sums.binning_error = real++->ToDouble();
  for (double& x : sums.totals) x = real++->ToDouble();
  for (PredictionBin& group : sums.groups) {
    for (const auto field : kGroupFields) group.*field = real++->ToDouble();
  }
  for (size_t i = 0; i < sums.follow_up.size(); ++i) {
    HorizonCounts& rows = sums.follow_up[i];
    rows.at_risk = real++->ToDouble();
    (i == 0 ? rows.thinly_followed : rows.cut_short) = real++->ToDouble();
  }
  for (size_t i = 0; i < counts.size(); ++i) {
    sums.bins[i / kBinFields].*kGroupFields[i % kBinFields] =
        static_cast<double>(counts[i]) * kBinUnit;
  }
  if (!question.slope_model().empty()) {
    PARLEY_ASSIGN_OR_RETURN(
        sums.slope,
        DerivativesOfTally(tally, CalibrationShape(settings, true), 1));
  }
  if (!question.intercept_model().empty()) {
    PARLEY_ASSIGN_OR_RETURN(
        sums.intercept,
        DerivativesOfTally(tally, CalibrationShape(settings, false), 2));
  }
  return sums;
}

}  // namespace parley
