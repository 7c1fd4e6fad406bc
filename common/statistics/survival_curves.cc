#include "common/statistics/survival_curves.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/statistics/distributions.h"

namespace parley {
namespace {

void CountIntervals(const DescriptionOptions& options, int group,
                    std::vector<FollowUp> rows, DescriptionCounts& out) {
  std::ranges::sort(rows, {}, &FollowUp::time);
  out.Add(Counted::kFollowed, 0, group, std::ssize(rows));
  auto next = rows.begin();
  for (int i = 0; i < std::ssize(options.times); ++i) {
    if (rows.end() - next < options.min_rows) {
      return out.Add(Counted::kCutShort, i, group, rows.end() - next);
    }
    int64_t events = 0, censored = 0;
    for (; next != rows.end() && next->time <= options.times[i]; ++next) {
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

}  // namespace

void CountSurvival(const DescriptionOptions& options,
                   const v1::DescribeQuestion& question,
                   std::vector<std::vector<FollowUp>> groups,
                   DescriptionCounts& out) {
  for (int i = 0; i < std::ssize(groups); ++i) {
    if (std::ssize(groups[i]) < options.min_rows) {
      out.Add(Counted::kUngrouped, 0, 0, std::ssize(groups[i]));
      groups[i].clear();
    }
    CountIntervals(options, i, groups[i], out);
  }
  if (groups.size() > 1) {
    SumLogRank(groups, &out.sums[PlaceOfLogRank(question)]);
  }
}

// The interval is Greenwood's on the scale of log(-log S), as in lifelines and
// in R's survfit with conf.type = "log-log".
std::vector<SurvivalStep> KaplanMeier(const DescriptionCounts& counts,
                                      int group, int intervals) {
  const double z = CriticalValue(0.05, INFINITY);
  std::vector<SurvivalStep> steps(intervals);
  int64_t at_risk = counts.Get(Counted::kFollowed, 0, group);
  double survival = 1, greenwood = 0;
  for (int i = 0; i < intervals; ++i) {
    SurvivalStep& step = steps[i];
    step.cut_short = counts.Get(Counted::kCutShort, i, group);
    step.at_risk = std::max<int64_t>(0, at_risk - step.cut_short);
    step.events = counts.Get(Counted::kEvents, i, group);
    step.censored = counts.Get(Counted::kCensored, i, group);
    at_risk = step.at_risk - step.events - step.censored;
    const auto n = static_cast<double>(step.at_risk);
    const auto events = static_cast<double>(step.events);
    if (survival > 0) survival *= n > 0 ? 1 - events / n : NAN;
    step.survival = step.low = step.high = survival;
    if (!(survival > 0 && survival < 1)) continue;
    greenwood += events / (n * (n - events));
    const double power =
        std::exp(z * std::sqrt(greenwood) / std::log(survival));
    step.low = std::pow(survival, 1 / power);
    step.high = std::pow(survival, power);
  }
  return steps;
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
