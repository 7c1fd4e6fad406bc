#include "common/model/risk_sets.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <tuple>

namespace parley {
namespace {

double TieShare(int64_t j, int64_t events) {
  return static_cast<double>(j) / static_cast<double>(events);
}

}  // namespace

RiskSets::RiskSets(absl::Span<const double> times, std::vector<bool> events)
    : order_(times.size()), rows_(std::ssize(times)) {
  std::iota(order_.begin(), order_.end(), 0);
  std::ranges::sort(order_, {}, [&](int64_t row) {
    return std::tuple<double, bool, int64_t>(-times[row], events[row], row);
  });
  int64_t begin = 0;
  int64_t tied = 0;
  for (int64_t i = 0; i < rows_; ++i) {
    if (!events[order_[i]]) continue;
    ++tied;
    if (i + 1 < rows_ && times[order_[i + 1]] == times[order_[i]]) continue;
    groups_.push_back({begin, i + 1, tied});
    event_count_ += tied;
    begin = i + 1;
    tied = 0;
  }
  order_.resize(begin);
}

double RiskSets::SetScores(absl::Span<const double> scores) {
  double highest = -std::numeric_limits<double>::infinity();
  for (const int64_t row : order_) highest = std::max(highest, scores[row]);
  risks_.clear();
  totals_.clear();
  double log_likelihood = 0;
  double others = 0;
  for (const Group& group : groups_) {
    double tied = 0;
    for (int64_t i = group.begin; i < group.end; ++i) {
      const double score = scores[order_[i]] - highest;
      const bool event = i >= group.end - group.events;
      (event ? tied : others) += risks_.emplace_back(std::exp(score));
      if (event) log_likelihood += score;
    }
    for (int64_t j = 0; j < group.events; ++j) {
      totals_.push_back(others + (1 - TieShare(j, group.events)) * tied);
      log_likelihood -= std::log(totals_.back());
    }
    others += tied;
  }
  return log_likelihood;
}

void RiskSets::ForEachMean(
    int64_t width, absl::FunctionRef<void(int64_t row, double* out)> read,
    absl::FunctionRef<void(const double* mean)> take) const {
  std::vector<double> others(width), tied(width), one(width);
  const double* total = totals_.data();
  for (const Group& group : groups_) {
    std::ranges::fill(tied, 0);
    for (int64_t i = group.begin; i < group.end; ++i) {
      read(order_[i], one.data());
      std::vector<double>& sum = i >= group.end - group.events ? tied : others;
      for (int64_t c = 0; c < width; ++c) sum[c] += risks_[i] * one[c];
    }
    for (int64_t j = 0; j < group.events; ++j, ++total) {
      const double share = 1 - TieShare(j, group.events);
      for (int64_t c = 0; c < width; ++c) {
        one[c] = (others[c] + share * tied[c]) / *total;
      }
      take(one.data());
    }
    for (int64_t c = 0; c < width; ++c) others[c] += tied[c];
  }
}

std::vector<double> RiskSets::Spread(absl::Span<const double> factors) const {
  std::vector<double> spread(rows_);
  int64_t k = event_count_;
  double hazard = 0;  // Of all events so far, from the earliest.
  for (auto group = groups_.rbegin(); group != groups_.rend(); ++group) {
    double of_tied = hazard;
    for (int64_t j = group->events; j-- > 0;) {
      --k;
      const double step = (factors.empty() ? 1 : factors[k]) / totals_[k];
      hazard += step;
      of_tied += (1 - TieShare(j, group->events)) * step;
    }
    for (int64_t i = group->begin; i < group->end; ++i) {
      spread[order_[i]] =
          risks_[i] * (i >= group->end - group->events ? of_tied : hazard);
    }
  }
  return spread;
}

}  // namespace parley
