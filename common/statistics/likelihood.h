// The log-likelihood of one site's rows, with its first two derivatives.
#ifndef PARLEY_COMMON_STATISTICS_LIKELIHOOD_H_
#define PARLEY_COMMON_STATISTICS_LIKELIHOOD_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/types/span.h"
#include "common/model/batch.h"
#include "common/model/risk_sets.h"
#include "common/statistics/derivatives.h"

namespace parley {

// An intercept per site is profiled out: the derivatives are those of the
// log-likelihood at the site's best intercept for the given coefficients.
// Thread-compatible.
class Likelihood {
 public:
  // Borrows the rows, of which there must be at least one, and which must have
  // passed the model's CheckInputs. A feature beyond those of `shape` is the
  // exposure or the time.
  Likelihood(const FitShape& shape, const Batch<double>& rows);

  // `coefficients` has one number for each term. The result may hold numbers
  // that are not finite, and has no imputed_rows.
  Derivatives At(absl::Span<const double> coefficients);

 private:
  double Duration(int64_t row) const;
  // Writes the row's terms less `centre`.
  void Read(int64_t row, const std::vector<double>& centre, double* out) const;
  // Returns the weighted mean of the rows' terms. It is exact for a term that
  // is the same in `first` and in all rows that have weight.
  std::vector<double> Centre(int64_t first,
                             const std::vector<double>& weights) const;
  double BestIntercept(const std::vector<double>& scores) const;
  // Each returns the log-likelihood, and sets its first and its negative second
  // derivative by each row's score.
  double OfOutcomes(const std::vector<double>& scores, double intercept);
  double OfSurvival(const std::vector<double>& scores);

  const FitShape shape_;
  const Batch<double> rows_;
  // Subtracted from the terms and, in linear regression, from the targets. This
  // keeps digits where a site's own intercept or baseline absorbs the shift.
  std::vector<double> origin_;
  double target_origin_ = 0;
  double events_ = 0;
  double log_factorials_ = 0;
  std::vector<double> offsets_;  // The logarithms of the exposures, if any.
  std::optional<RiskSets> risk_sets_;
  std::vector<double> slopes_, weights_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_LIKELIHOOD_H_
