#include "modules/statistics/math/score_intervals.h"

#include <cmath>

#include "absl/functional/function_ref.h"
#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

constexpr double kNormalQuantile975 = 1.959963984540054;

// Returns the point between the first two at which `holds` stops being true.
double LastPointThat(double inside, double outside,
                     absl::FunctionRef<bool(double)> holds) {
  for (int i = 0; i < 64; ++i) {
    const double middle = (inside + outside) / 2;
    (holds(middle) ? inside : outside) = middle;
  }
  return inside;
}

// Returns the true values in [0, 1] that a z-test of `score` does not reject.
ScoreInterval InvertScoreTest(double score,
                              absl::FunctionRef<double(double)> variance) {
  const auto accepted = [&](double truth) {
    return std::abs(score - truth) <=
           kNormalQuantile975 * std::sqrt(variance(truth));
  };
  return {LastPointThat(score, 0, accepted), LastPointThat(score, 1, accepted)};
}

}  // namespace

ScoreInterval AccuracyInterval(double accuracy, double rows) {
  return InvertScoreTest(accuracy,
                         [rows](double p) { return p * (1 - p) / rows; });
}

ScoreInterval AucInterval(double auc, double positives, double negatives) {
  const double others = (positives + negatives) / 2 - 1;
  return InvertScoreTest(auc, [&](double a) {
    return a * (1 - a) * (1 + others * ((1 - a) / (2 - a) + a / (1 + a))) /
           (positives * negatives);
  });
}

ScoreInterval ConcordanceInterval(double c_index, double events) {
  return AucInterval(c_index, events, events);
}

ScoreInterval RmseInterval(double rmse, double rows) {
  const auto end = [&](double tail) {
    const double quantile = LastPointThat(0, 2 * rows + 10, [&](double x) {
      return ChiSquaredTail(x, rows) >= tail;
    });
    return rmse * std::sqrt(rows / quantile);
  };
  return {end(0.025), end(0.975)};
}

}  // namespace parley
