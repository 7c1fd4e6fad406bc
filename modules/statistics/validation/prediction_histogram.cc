#include "modules/statistics/validation/prediction_histogram.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

constexpr int kDecisionSteps = 100;
constexpr int kRocPoints = 500;
constexpr double kMinCalibrationRows = 20;

// Sets a share and Wilson's interval for it, with Kish's effective number of
// rows. The interval allows for `unknown` of the misses to be hits.
void SetShare(const std::string& name, double hits, double misses,
              double squares, Json& out, double unknown = 0) {
  const double all = hits + misses;
  const ScoreInterval interval =
      all > 0 && squares > 0 ? AccuracyInterval(hits / all, all * all / squares)
                             : ScoreInterval{NAN, NAN};
  out.Set(name, hits / all)
      .Set(name + "_low", interval.low)
      .Set(name + "_high", std::min(interval.high + unknown / all, 1.0));
}

// Returns each per cent, followed by finer steps if the outcome is rare or a
// threshold is low.
std::vector<double> DecisionThresholds(const v1::Validation& settings,
                                       const ValidationSums& sums) {
  double lowest = std::max(sums.totals[ValidationSums::kObserved], 1.0) /
                  sums.totals[ValidationSums::kRows];
  for (const double threshold : settings.thresholds())
    lowest = std::min(lowest, threshold);
  std::vector<double> thresholds;
  for (const double steps : {1e2, 1e3, 1e4, 1e5}) {
    for (int i = 1; i < kDecisionSteps; ++i) {
      if (steps == kDecisionSteps || i % 10 != 0)
        thresholds.push_back(i / steps);
    }
    if (lowest * steps >= 5) break;
  }
  return thresholds;
}

}  // namespace

std::vector<double> PredictionEdges(const v1::Validation& settings,
                                    const ValidationSums& sums) {
  using enum ValidationSums::Total;
  const double mean = sums.totals[kScores] / sums.totals[kRows];
  const double deviation = std::sqrt(std::max(
      0.0, sums.totals[kScoreSquares] / sums.totals[kRows] - mean * mean));
  std::set<double> edges = {-INFINITY, INFINITY};
  // The bins widen from 0.002 deviations at the mean, and reach out to 13.
  constexpr int kPerSide = 1000;
  for (int i = -kPerSide; i <= kPerSide; ++i) {
    edges.insert(PredictionOfScore(
        settings, mean + deviation * std::sinh(4.0 * i / kPerSide) / 2));
  }
  edges.insert(settings.thresholds().begin(), settings.thresholds().end());
  if (PredictsRisks(settings)) {
    for (const double threshold : DecisionThresholds(settings, sums))
      edges.insert(threshold);
  }
  return {edges.begin(), edges.end()};
}

Json CalibrationPoints(const v1::Validation& settings,
                       const ValidationSums& sums) {
  Json points = Json::Array();
  for (size_t i = 0; i < sums.groups.size(); ++i) {
    const PredictionBin& group = sums.groups[i];
    const HorizonCounts follow_up =
        sums.follow_up.empty() ? HorizonCounts() : sums.follow_up[i + 1];
    const double n = group.rows;
    Json point = Json::Object();
    point.Set("rows", n).Set("predicted", group.predictions / n);
    if (settings.numeric()) {
      const double mean = group.cases / n;
      const double margin =
          CriticalValue(0.05, std::max(n - 1, 1.0)) *
          std::sqrt(std::max(0.0, group.case_squares / n - mean * mean) /
                    (n - 1));
      point.Set("observed", mean)
          .Set("observed_low", mean - margin)
          .Set("observed_high", mean + margin);
    } else {
      SetShare("observed", group.cases, group.controls,
               group.case_squares + group.control_squares, point,
               follow_up.cut_short);
    }
    if (!sums.follow_up.empty()) point.Set("at_risk", follow_up.at_risk);
    points.Add(std::move(point));
  }
  return points;
}

PredictionHistogram::PredictionHistogram(const v1::Validation& settings,
                                         const ValidationSums& sums,
                                         int64_t min_rows, int64_t block_rows)
    : edges_(PredictionEdges(settings, sums)),
      bins_(sums.bins),
      above_(edges_.size()),
      below_(edges_.size()) {
  for (size_t i = 0, j = bins_.size(); j > 0; ++i, --j) {
    (below_[i + 1] = below_[i]).Add(bins_[i]);
    (above_[j - 1] = above_[j]).Add(bins_[j - 1]);
  }
  if (block_rows > 1) {
    Release(settings, sums, static_cast<double>(block_rows));
    allowed_ = released_;
  }
  Release(settings, sums, static_cast<double>(min_rows));
}

void PredictionHistogram::Release(const v1::Validation& settings,
                                  const ValidationSums& sums, double gap) {
  decision_thresholds_ = DecisionThresholds(settings, sums);
  group_edges_ = {-INFINITY};
  const double rows = above_[0].rows;
  released_ = {0, rows};
  for (const double threshold : settings.thresholds())
    TryRelease(IndexOf(threshold), gap);

  const double groups =
      std::clamp<double>(std::floor(rows / std::max(gap, kMinCalibrationRows)),
                         1, kCalibrationGroups);
  double complete = 0;  // The quantiles below the latest group's end.
  for (size_t i = 1; above_[i].rows > 0; ++i) {
    const double reached =
        std::min(std::floor(below_[i].rows * groups / rows), groups - 1);
    if (reached <= complete) continue;
    TryRelease(i, gap);
    if (!IsReleased(i)) continue;
    group_edges_.push_back(edges_[i]);
    complete = reached;
  }
  group_edges_.push_back(INFINITY);

  for (const double threshold : decision_thresholds_)
    TryRelease(IndexOf(threshold), gap);
  std::ranges::sort(decision_thresholds_);
  for (size_t i = 0; i < edges_.size(); ++i)
    TryRelease(i, std::max(gap, rows / kRocPoints));
}

size_t PredictionHistogram::IndexOf(double edge) const {
  return std::ranges::lower_bound(edges_, edge) - edges_.begin();
}

void PredictionHistogram::TryRelease(size_t edge, double gap) {
  const double rows = above_[edge].rows;
  if (!allowed_.empty() && !allowed_.contains(rows)) return;
  const auto next = released_.lower_bound(rows);
  if (*next - rows >= gap && rows - *std::prev(next) >= gap)
    released_.insert(rows);
}

// The variance is that of DeLong, DeLong and Clarke-Pearson (1988).
std::pair<double, double> PredictionHistogram::Auc(double binning_error) const {
  const PredictionBin& all = above_[0];
  if (all.cases == 0 || all.controls == 0) return {NAN, NAN};
  const double auc = ConcordantWeight(bins_) / (all.cases * all.controls);
  double of_cases = 0;
  double of_controls = 0;
  for (size_t i = 0; i < bins_.size(); ++i) {
    const PredictionBin& bin = bins_[i];
    of_cases +=
        bin.case_squares *
        std::pow((below_[i].controls + bin.controls / 2) / all.controls - auc,
                 2);
    of_controls +=
        bin.control_squares *
        std::pow((above_[i].cases - bin.cases / 2) / all.cases - auc, 2);
  }
  return {
      std::clamp(auc + binning_error / (all.cases * all.controls), 0.0, 1.0),
      std::sqrt(of_cases / (all.cases * all.cases - all.case_squares) +
                of_controls /
                    (all.controls * all.controls - all.control_squares))};
}

// Vickers and Elkin (2006).
double PredictionHistogram::NetBenefit(size_t edge, double threshold) const {
  return (above_[edge].cases -
          above_[edge].controls * threshold / (1 - threshold)) /
         above_[0].rows;
}

Json PredictionHistogram::AtThreshold(double threshold) const {
  if (!allowed_.empty()) {
    const double wanted = std::exchange(threshold, INFINITY);
    for (const Json& curve : {RocCurve(), DecisionCurve()}) {
      for (const Json& point : curve.items()) {
        const double x = *point.Find("threshold")->AsDouble();
        if (x > 0 && x < 1 &&
            std::abs(x - wanted) < std::abs(threshold - wanted))
          threshold = x;
      }
    }
    if (std::isinf(threshold)) return {};
  }
  const size_t edge = IndexOf(threshold);
  if (!IsReleased(edge)) return {};
  const PredictionBin& yes = above_[edge];
  const PredictionBin& no = below_[edge];
  Json point = Json::Object();
  point.Set("threshold", threshold).Set("positive_rows", yes.rows);
  SetShare("sensitivity", yes.cases, no.cases, above_[0].case_squares, point);
  SetShare("specificity", no.controls, yes.controls, above_[0].control_squares,
           point);
  SetShare("ppv", yes.cases, yes.controls,
           yes.case_squares + yes.control_squares, point);
  SetShare("npv", no.controls, no.cases, no.case_squares + no.control_squares,
           point);
  point.Set("net_benefit", NetBenefit(edge, threshold));
  return point;
}

Json PredictionHistogram::RocCurve() const {
  Json points = Json::Array();
  const PredictionBin& all = above_[0];
  for (size_t i = 0; all.cases > 0 && all.controls > 0 && i < edges_.size();
       ++i) {
    // The last edge stands for those above the highest prediction, which they
    // would reveal.
    const bool is_new = above_[i].rows == 0 ? i == bins_.size()
                                            : i == 0 || bins_[i - 1].rows > 0;
    if (!is_new || !IsReleased(i)) continue;
    points.Add(Json::Object()
                   .Set("threshold", std::clamp(edges_[i], 0.0, 1.0))
                   .Set("sensitivity", above_[i].cases / all.cases)
                   .Set("specificity", below_[i].controls / all.controls));
  }
  return points;
}

Json PredictionHistogram::DecisionCurve() const {
  Json points = Json::Array();
  for (const double threshold : decision_thresholds_) {
    const size_t edge = IndexOf(threshold);
    if (!IsReleased(edge)) continue;
    points.Add(Json::Object()
                   .Set("threshold", threshold)
                   .Set("net_benefit", NetBenefit(edge, threshold))
                   .Set("treat_all", NetBenefit(0, threshold)));
  }
  return points;
}

// A local linear regression with tricube weights over the nearest three
// quarters of the rows (Cleveland 1979). It sees only the rows between released
// edges together.
Json PredictionHistogram::SmoothCalibration() const {
  std::vector<PredictionBin> cells;
  for (size_t i = 0; i < bins_.size(); ++i) {
    if (bins_[i].rows == 0) continue;
    if (cells.empty() || IsReleased(i)) cells.emplace_back();
    PredictionBin bin = bins_[i];
    bin.predictions =
        bin.rows * (std::max(edges_[i], 0.0) + std::min(edges_[i + 1], 1.0)) /
        2;
    cells.back().Add(bin);
  }
  Json points = Json::Array();
  if (std::ssize(cells) < kCalibrationGroups) return points;
  const auto mean = [](const PredictionBin& cell) {
    return cell.predictions / cell.rows;
  };
  const double low = mean(cells.front());
  const double high = mean(cells.back());
  constexpr int kSteps = 50;
  for (int step = 0; step <= kSteps; ++step) {
    const double at = low + (high - low) * step / kSteps;
    const auto distance = [&](const PredictionBin& cell) {
      return std::abs(mean(cell) - at);
    };
    std::ranges::sort(cells, {}, distance);
    size_t near = 0;
    for (double rows = cells[0].rows; rows < std::floor(0.75 * above_[0].rows);)
      rows += cells[++near].rows;
    double w = 0, wx = 0, wxx = 0, wy = 0, wxy = 0;
    for (const PredictionBin& cell : absl::MakeConstSpan(cells).first(near)) {
      const double x = mean(cell) - at;
      const double kernel =
          std::pow(1 - std::pow(std::abs(x) / distance(cells[near]), 3), 3);
      w += kernel * cell.weight();
      wx += kernel * cell.weight() * x;
      wxx += kernel * cell.weight() * x * x;
      wy += kernel * cell.cases;
      wxy += kernel * cell.cases * x;
    }
    if (!(w * wxx - wx * wx > 1e-9 * w * wxx)) continue;
    points.Add(Json::Object()
                   .Set("predicted", at)
                   .Set("observed",
                        std::clamp((wxx * wy - wx * wxy) / (w * wxx - wx * wx),
                                   0.0, 1.0)));
  }
  return points;
}

}  // namespace parley
