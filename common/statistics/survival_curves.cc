#include "common/statistics/survival_curves.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/statistics/distributions.h"

namespace parley {
namespace {

constexpr double kMedianTolerance = 0.01;  // A share of the time.

// The cells of each group at each time of the grid.
enum TimeCell {
  kEventsBefore,  // After the previous time.
  kCensoredBefore,
  kEventsAt,
  kCensoredAt,
  kCutShortAfter,
  kTimeCells
};
using TimeCells = std::array<int64_t, kTimeCells>;

struct GridTime {
  double time;
  bool on_grid;
};

std::vector<GridTime> TimeGrid(const DescriptionOptions& options,
                               const v1::DescribeQuestion& question) {
  std::map<double, bool> times;
  for (const double time : options.times) {
    times[time] = question.revision() == 0;
  }
  if (question.revision() > 0) {
    times[0] = true;
    for (int power = question.decade() - 8; power < question.decade() - 2;
         ++power) {
      for (int digits = 101; digits <= 1000; ++digits) {
        times[DecimalNumber(digits, power)] = true;
      }
    }
  }
  std::vector<GridTime> grid;
  for (const auto& [time, on_grid] : times) grid.push_back({time, on_grid});
  return grid;
}

// The product-limit estimate (Kaplan and Meier 1958), and bounds on what the
// exact times of all rows would give.
//
// A row that is cut short raises the estimate most if it stays at risk without
// an event. It lowers the estimate most if it has its event last, not first:
// with m other rows at risk, its event multiplies the estimate by m / (m + 1),
// and m shrinks with every censoring.
class ProductLimit {
 public:
  ProductLimit(int64_t rows, int64_t unknown)
      : at_risk_(rows), cut_short_(unknown) {}

  int64_t at_risk() const { return at_risk_; }
  int64_t cut_short() const { return cut_short_; }

  // Removes rows whose order is unknown. The estimate counts each censored one
  // as at risk for half of the time; the bounds put them all first or all last.
  void Pass(int64_t events, int64_t censored) {
    if (events > 0) {
      const auto d = static_cast<double>(events);
      const auto c = static_cast<double>(censored);
      const double n = std::max(static_cast<double>(at_risk_), d + c);
      survival_ *= 1 - d / (n - c / 2);
      greenwood_ += d / ((n - c / 2) * (n - c / 2 - d));
      least_ *= 1 - d / (n - c + static_cast<double>(cut_short_));
      most_ *= 1 - d / (n + static_cast<double>(cut_short_));
    }
    at_risk_ -= events + censored;
  }

  // Removes rows that may have their events at any later time, or never.
  void CutShort(int64_t rows) {
    at_risk_ -= rows;
    cut_short_ += rows;
  }

  // The interval is Greenwood's on the scale of log(-log S), as in lifelines
  // and in R's survfit with conf.type = "log-log".
  void Estimate(SurvivalPoint& point) const {
    static const double z = CriticalValue(0.05, INFINITY);
    point.least = least_;
    if (cut_short_ > 0) {
      point.least *= static_cast<double>(at_risk_) /
                     static_cast<double>(at_risk_ + cut_short_);
    }
    point.most = most_;
    if (std::max(most_ - survival_, survival_ - point.least) >
        kSurvivalTolerance) {
      return;
    }
    point.survival = point.low = point.high = survival_;
    if (survival_ == 0 || survival_ == 1) return;
    const double power =
        std::exp(z * std::sqrt(greenwood_) / std::log(survival_));
    point.low = std::pow(survival_, 1 / power);
    point.high = std::pow(survival_, power);
  }

 private:
  int64_t at_risk_;
  int64_t cut_short_;
  double survival_ = 1, least_ = 1, most_ = 1, greenwood_ = 0;
};

// Returns the time at which `value`, moved by the distance of `bound` from the
// estimate, falls to one half. If it stays there for a while, that is the
// middle of the stretch, as for an even number of uncensored times.
double TimeOfHalf(const std::vector<SurvivalPoint>& curve,
                  double SurvivalPoint::*value, double SurvivalPoint::*bound) {
  constexpr double kRounding = 1e-9;
  double reached = NAN;
  for (const SurvivalPoint& point : curve) {
    if (!point.on_grid) continue;
    const double height = point.*value + (point.*bound - point.survival);
    if (std::isnan(height)) break;
    if (std::isnan(reached) && height <= 0.5 + kRounding) reached = point.time;
    if (height < 0.5 - kRounding) return (reached + point.time) / 2;
  }
  return NAN;
}

}  // namespace

int DecadeOf(double time) {
  int decade = -kMaxDecade;
  while (decade < kMaxDecade && DecimalNumber(1, decade) < time) ++decade;
  return decade;
}

int NumberOfTimeCells(const DescriptionOptions& options,
                      const v1::DescribeQuestion& question) {
  return static_cast<int>(TimeGrid(options, question).size()) * kTimeCells *
         question.groups_size();
}

void CountFollowUp(const DescriptionOptions& options,
                   const v1::DescribeQuestion& question,
                   std::vector<std::vector<FollowUp>> groups,
                   DescriptionCounts& out) {
  const std::vector<GridTime> grid = TimeGrid(options, question);
  int place = 0;
  for (int group = 0; group < question.groups_size(); ++group) {
    std::vector<FollowUp>& rows = groups[group];
    std::ranges::sort(rows, {}, &FollowUp::time);
    auto next = rows.begin();
    for (const auto& [time, on_grid] : grid) {
      TimeCells cells = {};
      for (; next != rows.end() && next->time <= time; ++next) {
        ++cells[next->time < time
                    ? (next->event ? kEventsBefore : kCensoredBefore)
                    : (next->event ? kEventsAt : kCensoredAt)];
      }
      if (on_grid && rows.end() - next < options.site_min_rows) {
        cells[kCutShortAfter] = rows.end() - std::exchange(next, rows.end());
      }
      for (const int64_t count : cells) out.AddCell(place++, count);
    }
  }
}

void CountIntervals(const std::vector<double>& times, int64_t min_rows,
                    int group, std::vector<FollowUp> rows,
                    DescriptionCounts& out) {
  std::ranges::sort(rows, {}, &FollowUp::time);
  auto next = rows.begin();
  for (int i = 0; i < std::ssize(times); ++i) {
    if (rows.end() - next < min_rows) {
      return out.Add(Counted::kCutShort, i, group, rows.end() - next);
    }
    int64_t events = 0, censored = 0;
    for (; next != rows.end() && next->time <= times[i]; ++next) {
      ++(next->event ? events : censored);
    }
    out.Add(Counted::kEvents, i, group, events);
    out.Add(Counted::kCensored, i, group, censored);
  }
}

// At each time, the groups' events are hypergeometric (Mantel 1966).
void SumLogRank(const std::vector<std::vector<FollowUp>>& groups,
                ExactSum* sums) {
  const size_t size = groups.size();
  struct Leaving {
    double time;
    size_t group;
    bool event;
  };
  std::vector<Leaving> rows;
  std::vector<double> at_risk;
  for (size_t i = 0; i < size; ++i) {
    at_risk.push_back(static_cast<double>(groups[i].size()));
    for (const auto& [time, event] : groups[i])
      rows.push_back({time, i, event});
  }
  std::ranges::sort(rows, {}, &Leaving::time);
  for (size_t first = 0, end = 0; first < rows.size(); first = end) {
    const auto n = static_cast<double>(rows.size() - first);
    double events = 0;
    for (; end < rows.size() && rows[end].time == rows[first].time; ++end) {
      events += rows[end].event;
      sums[rows[end].group].Add(rows[end].event);
    }
    const double spread = n > 1 ? events * (n - events) / (n - 1) : 0;
    for (size_t i = 0; i < size && events > 0; ++i) {
      sums[size + i].Add(events * at_risk[i] / n);
      for (size_t j = 0; j < size; ++j) {
        sums[(2 + i) * size + j].Add(spread * at_risk[i] / n *
                                     ((i == j) - at_risk[j] / n));
      }
    }
    for (size_t i = first; i < end; ++i) --at_risk[rows[i].group];
  }
}

std::vector<SurvivalPoint> KaplanMeier(const DescriptionOptions& options,
                                       const v1::DescribeQuestion& question,
                                       const DescriptionCounts& counts,
                                       int group) {
  const std::vector<GridTime> grid = TimeGrid(options, question);
  const int size = static_cast<int>(grid.size());
  // The state at the last time of the grid, and the rows that have left since.
  ProductLimit last(counts.Get(Counted::kFollowed, 0, group),
                    question.revision() == 0
                        ? counts.Get(Counted::kUngrouped)
                        : counts.Get(Counted::kCutShort, 0, group));
  int64_t events = 0, censored = 0;
  SurvivalPoint point = {};
  std::vector<SurvivalPoint> curve;
  for (int i = 0; i < size; ++i) {
    TimeCells cells = {};
    if (question.revision() == 0) {
      cells[kEventsBefore] = counts.Get(Counted::kEvents, i, group);
      cells[kCensoredBefore] = counts.Get(Counted::kCensored, i, group);
      cells[kCutShortAfter] = counts.Get(Counted::kCutShort, i + 1, group);
    } else {
      int place = (group * size + i) * kTimeCells;
      for (int64_t& count : cells) count = counts.Cell(place++);
    }
    ProductLimit now = last;
    now.Pass(events += cells[kEventsBefore],
             censored += cells[kCensoredBefore]);
    point.time = grid[i].time;
    point.on_grid = grid[i].on_grid;
    point.at_risk = now.at_risk();
    point.events += cells[kEventsBefore] + cells[kEventsAt];
    point.censored += cells[kCensoredBefore] + cells[kCensoredAt];
    point.cut_short = now.cut_short();
    point.survival = point.low = point.high = point.least = point.most = NAN;
    // At one time, the events precede the censorings.
    now.Pass(cells[kEventsAt], 0);
    if (point.at_risk >= options.min_rows) now.Estimate(point);
    now.Pass(0, cells[kCensoredAt]);
    curve.push_back(point);
    if (point.on_grid) {
      now.CutShort(cells[kCutShortAfter]);
      last = now;
      events = censored = 0;
    } else {
      events += cells[kEventsAt];
      censored += cells[kCensoredAt];
    }
  }
  return curve;
}

double MedianTime(const std::vector<SurvivalPoint>& curve,
                  double SurvivalPoint::*value) {
  const double time = TimeOfHalf(curve, value, &SurvivalPoint::survival);
  // Where a curve is flat, a small error moves its median far.
  for (const auto bound : {&SurvivalPoint::least, &SurvivalPoint::most}) {
    const double error = std::abs(TimeOfHalf(curve, value, bound) - time);
    if (!(error <= kMedianTolerance * time)) return NAN;
  }
  return time;
}

std::optional<LogRankTest> TestLogRank(const v1::DescribeQuestion& question,
                                       const DescriptionCounts& counts) {
  const size_t size = question.groups_size();
  const ExactSum* const sums = counts.sums.data() + PlaceOfLogRank(question);
  LogRankTest test;
  std::vector<double> excess;
  std::vector<std::vector<double>> variance(size);
  double scale = 0;
  for (size_t i = 0; i < size; ++i) {
    test.observed.push_back(sums[i].ToDouble());
    test.expected.push_back(sums[size + i].ToDouble());
    excess.push_back(test.observed[i] - test.expected[i]);
    for (size_t j = 0; j < size; ++j) {
      variance[i].push_back(sums[(2 + i) * size + j].ToDouble());
    }
    scale = std::max(scale, variance[i][i]);
  }
  // The matrix is singular. Elimination skips each group that follows from the
  // earlier ones, which also yields the degrees of freedom.
  for (size_t i = 0; i < size; ++i) {
    const double pivot = variance[i][i];
    if (!(pivot > 1e-10 * scale)) continue;
    ++test.degrees;
    test.chi_squared += excess[i] * excess[i] / pivot;
    for (size_t j = i + 1; j < size; ++j) {
      const double factor = variance[j][i] / pivot;
      excess[j] -= factor * excess[i];
      for (size_t k = i; k < size; ++k)
        variance[j][k] -= factor * variance[i][k];
    }
  }
  if (test.degrees == 0 || !std::isfinite(test.chi_squared))
    return std::nullopt;
  test.p_value = ChiSquaredTail(test.chi_squared, test.degrees);
  return test;
}

}  // namespace parley
