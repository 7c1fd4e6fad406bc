#include "modules/statistics/description/survival_curves.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/types/span.h"
#include "modules/statistics/math/coarse_weight.h"
#include "modules/statistics/math/distributions.h"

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
  for (const double time : options.times) times[time] = false;
  times[0] = true;
  for (int power = question.decade() - 8; power < question.decade() - 2;
       ++power) {
    for (int digits = 101; digits <= 1000; ++digits) {
      times[DecimalNumber(digits, power)] = true;
    }
  }
  std::vector<GridTime> grid;
  for (const auto& [time, on_grid] : times) grid.push_back({time, on_grid});
  return grid;
}

// Some rows, and the sums of their weights and squared weights in the units of
// the cells. Without weights, `weight` counts them too.
struct RiskMass {
  RiskMass& operator+=(const RiskMass& other) {
    rows += other.rows;
    weight += other.weight;
    squares += other.squares;
    return *this;
  }

  bool HasEffectiveRows(int64_t min_rows, double square_unit) const {
    // A few units are mostly rounding.
    return squares >= 10'000 &&
           std::pow(weight, 2) / (static_cast<double>(squares) * square_unit) >
               static_cast<double>(min_rows) - 1e-3;
  }

  int64_t rows = 0, weight = 0, squares = 0;
};

// The events, or the censorings, at one time of the fixed grid or between two.
// They have several cells if options.times splits that interval.
struct TiedRows {
  RiskMass sum;
  std::vector<RiskMass*> cells;
};

// Gives each row the mean weight and squared weight of a block of min_rows
// effective rows. Blocks come from halving, at places that depend on neither
// the times nor min_rows, so two results differ only by whole blocks.
struct WeightAverager {
  using Rows = absl::Span<const TiedRows>;

  static RiskMass Sum(Rows some, Rows more = {}) {
    RiskMass sum;
    for (const Rows rows : {some, more}) {
      for (const TiedRows& tied : rows) sum += tied.sum;
    }
    return sum;
  }

  bool Hides(const RiskMass& mass) const {
    return mass.rows >= min_rows &&
           (mass.weight == 0 || mass.HasEffectiveRows(min_rows, square_unit));
  }

  // `few` join the last block of `rows`.
  void Halve(Rows rows, Rows few = {}) const {
    const int64_t count = Sum(rows).rows;
    RiskMass first;
    size_t cut = 0;
    while (cut < rows.size() && 2 * first.rows + rows[cut].sum.rows < count)
      first += rows[cut++].sum;
    if (Hides(first) && Hides(Sum(rows.subspan(cut), few))) {
      Halve(rows.first(cut));
      return Halve(rows.subspan(cut), few);
    }
    const RiskMass block = Sum(rows, few);
    if (block.weight <= 0) return;
    const auto size = static_cast<double>(block.rows);
    const double mean = static_cast<double>(block.weight) / size;
    const double weight = CoarseWeight(mean);
    // Rounding the ratio keeps the effective rows of equal weights.
    const double square = weight * weight / square_unit *
                          CoarseWeight(static_cast<double>(block.squares) /
                                       size * square_unit / (mean * mean));
    for (const Rows part : {rows, few}) {
      for (const TiedRows& tied : part) {
        for (RiskMass* cell : tied.cells) {
          cell->weight = std::llround(weight) * cell->rows;
          cell->squares = std::llround(square) * cell->rows;
        }
      }
    }
  }

  void Average(const std::vector<GridTime>& grid,
               std::vector<RiskMass>& cells) const {
    const auto collect = [&](TimeCell before, TimeCell at) {
      std::vector<TiedRows> rows(1);
      for (size_t i = 0; i < grid.size(); ++i) {
        for (const TimeCell kind : {before, at}) {
          if (RiskMass& cell = cells[i * kTimeCells + kind]; cell.rows > 0) {
            rows.back().sum += cell;
            rows.back().cells.push_back(&cell);
          }
          if (grid[i].on_grid && rows.back().sum.rows > 0) rows.emplace_back();
        }
      }
      return rows;
    };
    const auto events = collect(kEventsBefore, kEventsAt),
               censored = collect(kCensoredBefore, kCensoredAt);
    if (!Hides(Sum(censored))) return Halve(events, censored);
    if (!Hides(Sum(events))) return Halve(censored, events);
    Halve(events);
    Halve(censored);
  }

  int64_t min_rows;
  double square_unit;  // As in ProductLimit.
};

// The product-limit estimate (Kaplan and Meier 1958), and bounds on what the
// exact times of all rows would give.
//
// A row that is cut short raises the estimate most if it stays at risk without
// an event. It lowers the estimate most if it has its event last, not first:
// with m other rows at risk, its event multiplies the estimate by m / (m + 1),
// and m shrinks with every censoring.
class ProductLimit {
 public:
  // `square_unit` is the unit of RiskMass::squares over the squared unit of the
  // weights, if there are any.
  ProductLimit(RiskMass all, int64_t unknown, std::optional<double> square_unit)
      : at_risk_(all), cut_short_(unknown), square_unit_(square_unit) {}

  int64_t at_risk() const { return at_risk_.rows; }
  int64_t cut_short() const { return cut_short_; }

  // Returns whether enough is at risk for an estimate or its bounds.
  bool Covers(int64_t min_rows) const {
    if (at_risk_.rows < min_rows) return false;
    if (!square_unit_) return true;
    // Withheld rows may have any weight.
    return cut_short_ == 0 &&
           at_risk_.HasEffectiveRows(min_rows, *square_unit_);
  }

  // Removes rows whose order is unknown. The estimate counts each censored one
  // as at risk for half of the time; the bounds put them all first or all last.
  void Pass(const RiskMass& events, const RiskMass& censored) {
    const double before = greenwood_;
    if (events.weight > 0) {
      const auto d = static_cast<double>(events.weight);
      const auto c = static_cast<double>(censored.weight);
      const double n = std::max(static_cast<double>(at_risk_.weight), d + c);
      survival_ *= 1 - d / (n - c / 2);
      greenwood_ += d / ((n - c / 2) * (n - c / 2 - d));
      least_ *= 1 - d / (n - c + static_cast<double>(cut_short_));
      most_ *= 1 - d / (n + static_cast<double>(cut_short_));
      influence_ +=
          Squares(events) * std::pow(greenwood_ - 1 / (n - c / 2 - d), 2);
    }
    influence_ += Squares(censored) * std::pow((before + greenwood_) / 2, 2);
    for (const RiskMass& gone : {events, censored})
      at_risk_ += {-gone.rows, -gone.weight, -gone.squares};
  }

  // Removes rows that may have their events at any later time, or never.
  void CutShort(int64_t rows) {
    at_risk_ += {-rows, -rows};
    cut_short_ += rows;
  }

  // The interval is Greenwood's on the scale of log(-log S), as in lifelines
  // and in R's survfit with conf.type = "log-log". With weights, the variance
  // is the infinitesimal jackknife's, as with robust = TRUE (WEIGHTS.md).
  void Estimate(SurvivalPoint& point) const {
    static const double z = CriticalValue(0.05, INFINITY);
    point.least = least_;
    if (cut_short_ > 0) {
      point.least *= static_cast<double>(at_risk()) /
                     static_cast<double>(at_risk() + cut_short_);
    }
    point.most = most_;
    if (std::max(most_ - survival_, survival_ - point.least) >
        kSurvivalTolerance) {
      return;
    }
    point.survival = point.low = point.high = survival_;
    if (survival_ == 0 || survival_ == 1) return;
    const double variance =
        square_unit_ ? influence_ + Squares(at_risk_) * greenwood_ * greenwood_
                     : greenwood_;
    const double power =
        std::exp(z * std::sqrt(variance) / std::log(survival_));
    point.low = std::pow(survival_, 1 / power);
    point.high = std::pow(survival_, power);
  }

 private:
  double Squares(const RiskMass& mass) const {
    return static_cast<double>(mass.squares) * square_unit_.value_or(0);
  }

  RiskMass at_risk_;
  int64_t cut_short_;
  std::optional<double> square_unit_;
  double influence_ = 0;  // The variance of log S from the rows that have left.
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
    const auto power = static_cast<int>(question.power());
    const auto units = [&](const FollowUp& row) -> int64_t {
      if (power == 0) return 1;
      const double share = std::pow(row.weight, power) /
                           question.weight_totals(2 * group + power - 1);
      return share > 0
                 ? std::llround(std::min(share, 1.0) * kUnitsOfWeightTotal)
                 : 0;
    };
    for (const auto& [time, on_grid] : grid) {
      TimeCells cells = {};
      for (; next != rows.end() && next->time <= time; ++next) {
        cells[next->time < time
                  ? (next->event ? kEventsBefore : kCensoredBefore)
                  : (next->event ? kEventsAt : kCensoredAt)] += units(*next);
      }
      if (on_grid && rows.end() - next < options.site_min_rows) {
        cells[kCutShortAfter] = rows.end() - std::exchange(next, rows.end());
      }
      for (const int64_t count : cells) out.AddCell(place++, count);
    }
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
    for (const FollowUp& row : groups[i])
      rows.push_back({row.time, i, row.event});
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
  const bool weighted = !question.weight_totals().empty();
  const int stride = weighted ? size * kTimeCells * question.groups_size() : 0;
  std::vector<RiskMass> masses;
  for (int cell = 0; cell < size * kTimeCells; ++cell) {
    const int place = group * size * kTimeCells + cell;
    masses.push_back({counts.Cell(place), counts.Cell(place + stride),
                      counts.Cell(place + 2 * stride)});
  }
  const auto plain = [&](Counted kind, int index) -> RiskMass {
    const int64_t rows = counts.Get(kind, index, group);
    return {rows, rows};
  };
  RiskMass all = plain(Counted::kFollowed, 0);
  std::optional<double> square_unit;
  if (weighted) {
    square_unit = kUnitsOfWeightTotal * question.weight_totals(2 * group + 1) /
                  std::pow(question.weight_totals(2 * group), 2);
    if (options.min_rows > 1)
      WeightAverager{options.min_rows, *square_unit}.Average(grid, masses);
    all = {};
    for (const RiskMass& mass : masses) all += mass;
  }
  // The state at the last time of the grid, and the rows that have left since.
  ProductLimit last(all, counts.Get(Counted::kCutShort, 0, group), square_unit);
  RiskMass events, censored;
  SurvivalPoint point = {};
  std::vector<SurvivalPoint> curve;
  for (int i = 0; i < size; ++i) {
    std::array<RiskMass, kTimeCells> cells = {};
    for (int j = 0; j < kTimeCells; ++j) cells[j] = masses[i * kTimeCells + j];
    ProductLimit now = last;
    now.Pass(events += cells[kEventsBefore],
             censored += cells[kCensoredBefore]);
    point.time = grid[i].time;
    point.on_grid = grid[i].on_grid;
    point.at_risk = now.at_risk();
    point.events += cells[kEventsBefore].rows + cells[kEventsAt].rows;
    point.censored += cells[kCensoredBefore].rows + cells[kCensoredAt].rows;
    point.cut_short = now.cut_short();
    point.survival = point.low = point.high = point.least = point.most = NAN;
    const bool covered = now.Covers(options.min_rows);
    // At one time, the events precede the censorings.
    now.Pass(cells[kEventsAt], {});
    if (covered) now.Estimate(point);
    now.Pass({}, cells[kCensoredAt]);
    curve.push_back(point);
    if (point.on_grid) {
      now.CutShort(cells[kCutShortAfter].rows);
      last = now;
      events = censored = {};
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
