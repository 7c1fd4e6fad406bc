#include "modules/statistics/validation/validation_site.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/measures/rank_counter.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/likelihood.h"

namespace parley {
namespace {

bool AreEdges(absl::Span<const double> edges, int max_bins) {
  const auto is_unordered = [](double a, double b) { return !(a < b); };
  return edges.empty() ||
         (std::ssize(edges) <= max_bins + 1 && edges.front() == -INFINITY &&
          edges.back() == INFINITY &&
          std::ranges::adjacent_find(edges, is_unordered) == edges.end());
}

std::pair<double, double> FollowUpOrder(const PredictedRow& row) {
  return {row.time, -row.outcome};
}

struct SurvivalAtHorizon {
  double at_risk;
  double survivors;  // The rows times their Kaplan-Meier estimate.
  double variance;   // Of `survivors`, by Greenwood's formula.
};

// Sorts the rows, which must be censored at the horizon, by FollowUpOrder.
// Their weight becomes the inverse of the Kaplan-Meier estimate of remaining
// uncensored (Graf et al. 1999). Taking tied rows one by one gives the same
// products.
SurvivalAtHorizon WeightByCensoring(double horizon,
                                    std::vector<PredictedRow>& rows) {
  std::ranges::sort(rows, {}, FollowUpOrder);
  auto at_risk = static_cast<double>(rows.size());
  double uncensored = 1;
  double survivors = at_risk;
  double greenwood = 0;
  for (PredictedRow& row : rows) {
    row.weight = 1 / uncensored;
    if (row.outcome == 1) {
      survivors *= 1 - 1 / at_risk;
      if (at_risk > 1) greenwood += 1 / (at_risk * (at_risk - 1));
    } else if (row.time < horizon) {
      row.weight = 0;
      uncensored *= 1 - 1 / at_risk;
    }
    --at_risk;
  }
  return {static_cast<double>(
              std::ranges::count(rows, horizon, &PredictedRow::time)),
          survivors, survivors * survivors * greenwood};
}

}  // namespace

absl::StatusOr<ValidationSite> ValidationSite::Create(
    const v1::Validation& settings, std::vector<PredictedRow> rows) {
  ValidationSite site;
  site.settings_ = settings;
  site.rows_ = std::move(rows);
  for (int64_t index = 0; PredictedRow & row : site.rows_) row.index = index++;
  if (!settings.time().empty()) {
    for (PredictedRow& row : site.rows_) {
      if (settings.has_horizon() && row.time > settings.horizon())
        row = {row.prediction, 0, settings.horizon(), 1, row.index};
    }
    std::ranges::sort(site.rows_, {}, FollowUpOrder);
    site.CountPairs();
  }
  if (settings.has_horizon()) {
    const SurvivalAtHorizon end =
        WeightByCensoring(settings.horizon(), site.rows_);
    if (end.at_risk == 0 && end.survivors > 0) {
      return absl::InvalidArgumentError(
          "this site's follow-up ends before the horizon; choose an earlier "
          "one, or leave the site out");
    }
    const auto count = static_cast<double>(site.rows_.size());
    site.sums_.totals[ValidationSums::kObservedVariance] = end.variance;
    site.sums_.follow_up = {
        {.at_risk = end.at_risk,
         .thinly_followed = FewAreAtRisk(end.at_risk, count) ? count : 0}};
  }
  std::ranges::sort(site.rows_, {}, [](const PredictedRow& row) {
    return std::tuple(row.prediction, row.outcome, row.time);
  });
  site.SumRows();
  return site;
}

void ValidationSite::EstimateWithinGroups(ValidationSums& sums) const {
  auto next = rows_.begin();
  for (PredictionBin& group : sums.groups) {
    std::vector<PredictedRow> rows(next, next + std::llround(group.rows));
    next += std::ssize(rows);
    const SurvivalAtHorizon end = WeightByCensoring(settings_.horizon(), rows);
    sums.follow_up.push_back(
        {.at_risk = end.at_risk,
         .cut_short = end.at_risk == 0 ? end.survivors : 0});
    group.controls = end.survivors;
    group.cases = group.rows - end.survivors;
    // With these squares, Wilson's interval has Greenwood's variance. Where
    // that is 0, it counts the rows whose outcome is known.
    const auto known = std::ranges::count_if(
        rows, [](const auto& row) { return row.weight > 0; });
    group.case_squares =
        group.rows * group.rows *
        (end.variance > 0 ? end.variance / (group.cases * group.controls)
                          : 1 / std::max(1.0, static_cast<double>(known)));
    group.control_squares = 0;
  }
}

void ValidationSite::CountPairs() {
  const size_t size = rows_.size();
  std::vector<double> sorted(size), pairs(size), concordant(size);
  std::ranges::transform(rows_, sorted.begin(), &PredictedRow::prediction);
  std::ranges::sort(sorted);
  const auto rank = [&](size_t i) -> size_t {
    return std::ranges::lower_bound(sorted, rows_[i].prediction) -
           sorted.begin();
  };
  const auto precedes = [this](size_t i, size_t j) {
    return FollowUpOrder(rows_[i]) < FollowUpOrder(rows_[j]);
  };
  // A tie counts as half.
  const auto lower = [&](const RankCounter& others, size_t i) {
    return static_cast<double>(others.Below(rank(i)) +
                               others.Below(rank(i) + 1)) /
           2;
  };

  RankCounter earlier_events(size), later_rows(size);
  for (size_t i = 0, next = 0; i < size; ++i) {
    for (; precedes(next, i); ++next) {
      if (rows_[next].outcome == 1) earlier_events.Add(rank(next));
    }
    pairs[i] = static_cast<double>(earlier_events.Below(size));
    concordant[i] = pairs[i] - lower(earlier_events, i);
  }
  using enum ValidationSums::Total;
  for (size_t i = size, end = size; i-- > 0;) {
    while (precedes(i, end - 1)) later_rows.Add(rank(--end));
    const double n =
        pairs[i] + rows_[i].outcome * static_cast<double>(size - end);
    const double c = concordant[i] + rows_[i].outcome * lower(later_rows, i);
    sums_.totals[kPairs] += n;
    sums_.totals[kConcordant] += c;
    sums_.totals[kPairSquares] += n * n;
    sums_.totals[kConcordantSquares] += c * c;
    sums_.totals[kPairProducts] += n * c;
  }
}

void ValidationSite::SumRows() {
  using enum ValidationSums::Total;
  auto& totals = sums_.totals;
  for (const auto& [p, y, time, w, index] : rows_) {
    const double score = ScoreOfPrediction(settings_, p);
    const double error = w * (y - p) * (y - p);
    totals[kRows] += 1;
    totals[kEvents] += y;
    totals[kObserved] += w * y;
    totals[kObservedSquares] += w * y * y;
    totals[kPredicted] += p;
    totals[kScores] += score;
    totals[kScoreSquares] += score * score;
    totals[kSquaredErrors] += error;
    if (settings_.numeric()) totals[kAbsoluteErrors] += std::abs(y - p);
    if (!PredictsRisks(settings_)) continue;
    totals[kSquaredErrorSquares] += error * error;
    totals[kLogLoss] -= w * std::log(std::max(y == 1 ? p : 1 - p, 0x1p-53));
    totals[kCertainRows] += p == 0 || p == 1 ? 1 : 0;
  }
}

// The groups depend on no question, so that two answers cannot be subtracted.
// They end at the thresholds if they can.
std::vector<ValidationSite::Point> ValidationSite::Points(
    int64_t min_rows, absl::Span<const double> thresholds) const {
  const int64_t size = std::ssize(rows_);
  std::set<int64_t> cuts = {0, size};
  const auto try_cut = [&](int64_t at) {
    const auto next = cuts.lower_bound(at);
    if (*next - at >= min_rows && at - *std::prev(next) >= min_rows)
      cuts.insert(next, at);
  };
  const int64_t block = std::min(block_rows_, min_rows);
  if (block > 1) thresholds = {};
  for (const double threshold : thresholds) {
    try_cut(std::ranges::lower_bound(rows_, threshold, {},
                                     &PredictedRow::prediction) -
            rows_.begin());
  }
  for (int64_t i = 1, last = 0; i < size; ++i) {
    if (i - last >= block && rows_[i].prediction > rows_[i - 1].prediction)
      try_cut(last = i);
  }
  std::vector<Point> points;
  for (auto cut = cuts.begin(); *cut < size; ++cut) {
    const auto group =
        absl::MakeConstSpan(rows_).subspan(*cut, *std::next(cut) - *cut);
    PredictionBin sums;
    for (const auto& [p, y, time, w, index] : group) {
      sums.Add({1, w * y, w * (1 - y), std::pow(w * y, 2),
                std::pow(w * (1 - y), 2), p});
    }
    points.push_back(
        {std::clamp(sums.predictions / sums.rows, group.front().prediction,
                    group.back().prediction),
         sums});
  }
  return points;
}

RowList ValidationSite::Indices(int64_t first, double count) const {
  RowList rows(std::llround(count));
  for (int64_t& row : rows) row = rows_[first++].index;
  return rows;
}

absl::StatusOr<ValidationSite::Permits> ValidationSite::Declare(
    const std::string& outcome, int64_t min_rows, Declarations& site) const {
  const size_t size = rows_.size();
  std::vector<double> predictions(size), scores(size), outcomes(size);
  std::map<std::string, RowList> by_horizon;
  for (const auto& [p, y, time, w, index] : rows_) {
    predictions[index] = p;
    scores[index] = ScoreOfPrediction(settings_, p);
    outcomes[index] = y;
    if (!settings_.has_horizon()) continue;
    by_horizon[y == 0 ? " without an event" : " with an event"].push_back(
        index);
    by_horizon[time < settings_.horizon() ? " gone" : " at risk"].push_back(
        index);
  }
  const RowList all = FirstRows(std::ssize(rows_));

  // Whether an event precedes the horizon is another column than the outcome.
  const std::string compared =
      settings_.has_horizon() ? outcome + " by a horizon" : outcome;
  Permits permits;
  for (const std::vector<double>* const x : {&predictions, &scores}) {
    ProductSums products(site, all, {}, 3);
    products.Add(std::vector<double>(size, 1));
    products.Add(outcomes);
    products.Finish({compared});
    products.Add(*x);
    permits.totals = products.Finish({});
    if (!permits.totals) {
      return site.RevealsPerson(
          "the sums of the predictions and outcomes",
          "validate on more rows and events, truncate extreme predictions");
    }
  }
  GroupSums(site, {outcome}, {min_rows}).Require(all);
  GroupSums predicted(site, {settings_.prediction()}, {min_rows});
  predicted.Require(all);
  predicted.Moments(predictions, /*multiplies=*/true);
  // The errors at two horizons differ by those of the rows that leave in
  // between.
  // If one of these groups is too small to be compared, its complement is not.
  for (const auto& [scope, rows] : by_horizon)
    GroupSums(site, {settings_.prediction()}, {min_rows, scope}).Require(rows);
  std::vector<RowList> points;
  if (int64_t first = 0; min_rows > 1) {
    for (const Point& point : Points(min_rows, settings_.thresholds()))
      first += std::ssize(points.emplace_back(Indices(first, point.sums.rows)));
  }
  permits.bins = site.FixedGroups(points, min_rows);
  return permits;
}

void ValidationSite::MergeGroups(absl::Span<const double> edges,
                                 GroupSums& declared,
                                 std::vector<PredictionBin>& groups) const {
  PredictionBin waiting;
  int64_t first = 0;
  for (size_t i = 0, from = 0; i < groups.size(); ++i) {
    if (groups[i].rows == 0) continue;
    if (waiting.rows == 0) from = i;
    waiting.Add(std::exchange(groups[i], {}));
    const RowList rows = Indices(first, waiting.rows);
    // The last group follows from the totals.
    if (first + rows.size() < rows_.size() && !declared.Offer(rows)) continue;
    while (from < i && edges[from + 1] <= waiting.predictions / waiting.rows)
      ++from;
    groups[from] = std::exchange(waiting, {});
    first += std::ssize(rows);
  }
}

Derivatives ValidationSite::Differentiate(
    bool slope, absl::Span<const double> coefficients) const {
  const FitShape shape = CalibrationShape(settings_, slope);
  std::vector<double> values, targets;
  for (const PredictedRow& row : rows_) {
    if (shape.offset) values.push_back(1);
    values.push_back(ScoreOfPrediction(settings_, row.prediction));
    if (shape.family == Family::kCox) values.push_back(row.time);
    targets.push_back(shape.family == Family::kLogistic ? 2 * row.outcome - 1
                                                        : row.outcome);
  }
  const Batch<double> batch = {
      .rows = std::ssize(rows_),
      .features = std::ssize(values) / std::ssize(rows_),
      .dense = values.data(),
      .target = targets.data()};
  return Likelihood(shape, batch).At(coefficients);
}

absl::StatusOr<ValidationSums> ValidationSite::Answer(
    const v1::ValidationQuestion& question, int64_t min_rows,
    GroupSums* declared) const {
  const auto fits = [this](absl::Span<const double> model, bool slope) {
    return model.empty() ||
           (std::ssize(model) == CalibrationShape(settings_, slope).terms() &&
            std::ranges::all_of(model,
                                [](double x) { return std::isfinite(x); }));
  };
  if (!AreEdges(question.bin_edges(), kMaxValidationBins) ||
      !AreEdges(question.group_edges(), kCalibrationGroups) ||
      !fits(question.slope_model(), true) ||
      !fits(question.intercept_model(), false)) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the question of "
        "the validation is invalid");
  }
  const auto binned = [&](absl::Span<const double> edges,
                          absl::Span<const double> thresholds) {
    if (edges.empty()) return std::vector<PredictionBin>();
    std::vector<PredictionBin> bins(edges.size() - 1);
    for (const Point& point : Points(min_rows, thresholds)) {
      bins[std::ranges::upper_bound(edges, point.prediction) - edges.begin() -
           1]
          .Add(point.sums);
    }
    return bins;
  };
  ValidationSums sums = sums_;
  // These have exact sums of predictions, so no threshold may move their ends.
  sums.groups = binned(question.group_edges(), {});
  if (declared != nullptr)
    MergeGroups(question.group_edges(), *declared, sums.groups);
  sums.totals[ValidationSums::kMergingSites] = min_rows > 1 ? 1 : 0;
  if (settings_.has_horizon()) EstimateWithinGroups(sums);
  sums.follow_up.resize(question.follow_up() ? 1 + sums.groups.size() : 0);
  sums.bins = binned(question.bin_edges(), settings_.thresholds());
  if (!PredictsRisks(settings_)) {
    for (PredictionBin& bin : sums.bins) bin = {bin.rows};
  } else if (!sums.bins.empty()) {
    std::vector<PredictionBin> exact;
    for (const Point& point : Points(1)) exact.push_back(point.sums);
    sums.binning_error = ConcordantWeight(exact) - ConcordantWeight(sums.bins);
  }
  if (!question.slope_model().empty())
    sums.slope = Differentiate(true, question.slope_model());
  if (!question.intercept_model().empty())
    sums.intercept = Differentiate(false, question.intercept_model());
  return sums;
}

}  // namespace parley
