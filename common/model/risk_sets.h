// Cox's partial likelihood with Efron's method for ties, as a function of the
// rows' scores η.
#ifndef PARLEY_COMMON_MODEL_RISK_SETS_H_
#define PARLEY_COMMON_MODEL_RISK_SETS_H_

#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"

namespace parley {

// Each event k has a distribution p_k over the rows that are at risk at its
// time, in proportion to exp(η). For the j-th of d tied events, counted from 0,
// the tied rows count only 1 − j/d each (Efron 1977). The log-likelihood has
// the gradient event − Σ p_k and the Hessian Σ (p_k·p_kᵀ − diag p_k).
// Thread-compatible.
class RiskSets {
 public:
  // Takes O(n log n) time; the methods take linear time.
  RiskSets(absl::Span<const double> times, std::vector<bool> events);

  int64_t events() const { return event_count_; }
  // Returns the rows that are at risk at some event, the latest first.
  absl::Span<const int64_t> at_risk() const { return order_; }

  // Returns the log-likelihood, which is not finite if the scores are too far
  // apart. The methods below refer to these scores.
  double SetScores(absl::Span<const double> scores);

  // Passes `take` the mean under each p_k of vectors of `width` numbers, which
  // `read` writes for a row.
  void ForEachMean(int64_t width,
                   absl::FunctionRef<void(int64_t row, double* out)> read,
                   absl::FunctionRef<void(const double* mean)> take) const;

  // Returns Σ factor_k·p_k for each row. The factors are in the order of
  // ForEachMean, and are all 1 if there are none.
  std::vector<double> Spread(absl::Span<const double> factors = {}) const;

 private:
  // The rows of order_ that join the risk set at one time with events.
  struct Group {
    int64_t begin, end;
    int64_t events;  // They are the last of the rows.
  };

  std::vector<int64_t> order_;
  std::vector<Group> groups_;
  int64_t rows_;
  int64_t event_count_ = 0;
  std::vector<double> risks_;   // In the order of order_.
  std::vector<double> totals_;  // The denominator of each p_k.
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_RISK_SETS_H_
