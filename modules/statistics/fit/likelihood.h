// The log-likelihood of one site's rows, with its first two derivatives.
#ifndef PARLEY_MODULES_STATISTICS_FIT_LIKELIHOOD_H_
#define PARLEY_MODULES_STATISTICS_FIT_LIKELIHOOD_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/types/span.h"
#include "common/model/batch.h"
#include "common/model/risk_sets.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/derivatives.h"
#include "parley/v1/fit.pb.h"

namespace parley {

// The rows of a Cox model's stratum, and how exactly its baseline is reported.
struct BaselineStratum {
  double key = 0;  // The value of the stratum's column, or else 0.
  std::vector<int64_t> rows = {};
  // At the horizons that are `merged`, the rows of each block count as alike.
  std::vector<bool> merged = {};
  std::vector<std::vector<int64_t>> blocks = {};
};

// An intercept per site is profiled out: the derivatives are those of the
// log-likelihood at the site's best intercept for the given coefficients.
// Thread-compatible.
class Likelihood {
 public:
  // Borrows the rows, of which there must be at least one. Their weights must
  // be positive, and their other values valid for the model. Each has the
  // features of `shape`, any exposure or time, and the auxiliary columns.
  Likelihood(const FitShape& shape, const Batch<double>& rows);

  // `coefficients` has one number for each term. The result may hold numbers
  // that are not finite, and has no imputed_rows. The shape must allow `kind`,
  // which must ask for derivatives or their products.
  Derivatives At(absl::Span<const double> coefficients,
                 v1::FitRequest::Kind kind = v1::FitRequest::DERIVATIVES);
  // Returns the same without the gradient and the information, which is faster.
  Derivatives ValueAt(absl::Span<const double> coefficients);

  // With an intercept per site, returns this site's. If all its outcomes are
  // alike, the intercept is finite, but predicts them almost with certainty.
  double OwnIntercept(absl::Span<const double> coefficients);
  // Returns the strata, without `merged` and `blocks`. Of several, it omits
  // those of fewer than `min_rows` effective rows.
  std::vector<BaselineStratum> Strata(int64_t min_rows) const;
  // Returns the sums for each horizon, by the stratum's key.
  std::map<double, std::vector<BaselineSums>> Baselines(
      absl::Span<const double> coefficients,
      const std::vector<BaselineStratum>& strata);

  // Returns the rough size of each row's term in the Hessian at coefficients of
  // 0.
  std::vector<double> InitialWeights();
  // These have a number for each row, or are empty if the model has none.
  const std::vector<double>& row_weights() const { return row_weights_; }
  const std::vector<double>& offsets() const { return offsets_; }
  const std::vector<double>& times() const { return times_; }
  const std::vector<double>& entries() const { return entries_; }

  // Of a Poisson model that fits each row exactly.
  double saturated_log_likelihood() const {
    return saturated_ - log_factorials_;
  }
  // The rows of each cluster, if the shape has clusters.
  const std::vector<std::vector<int64_t>>& clusters() const {
    return clusters_;
  }

 private:
  std::vector<double> Column(int64_t column) const;
  double Weight(int64_t row) const {
    return row_weights_.empty() ? 1 : row_weights_[row];
  }
  // Writes the row's terms less `centre`.
  void Read(int64_t row, const std::vector<double>& centre, double* out) const;
  // Returns the weighted mean of the rows' terms. It is exact for a term that
  // is the same in `first` and in all rows that have weight.
  std::vector<double> Centre(int64_t first,
                             const std::vector<double>& weights) const;
  std::vector<double> Scores(absl::Span<const double> coefficients) const;
  double BestIntercept(const std::vector<double>& scores) const;
  // Each returns the log-likelihood, and sets its first and its negative second
  // derivative by each row's score.
  double OfOutcomes(const std::vector<double>& scores, double intercept);
  double OfSurvival(const std::vector<double>& scores);
  // Multiplies each event's share in these derivatives by a factor that `kind`
  // determines, and returns the factors.
  std::vector<double> WeighByTime(v1::FitRequest::Kind kind);
  // These take the rows' terms less `centre`, at the latest scores.
  void Differentiate(const std::vector<double>& centre,
                     const std::vector<double>& factors, Derivatives& d) const;
  std::vector<double> GradientProducts(const std::vector<double>& centre) const;

  const FitShape shape_;
  const Batch<double> rows_;
  // Subtracted from the terms and, in linear regression, from the targets. This
  // keeps digits where a site's own intercept or baseline absorbs the shift.
  std::vector<double> origin_;
  double target_origin_ = 0;
  double events_ = 0;
  double log_factorials_ = 0;
  double saturated_ = 0;
  WeightedSums sums_;
  // Each is empty or has a number for each row.
  std::vector<double> row_weights_;
  std::vector<double> offsets_;  // With the logarithms of the exposures.
  std::vector<double> times_, entries_, strata_;

  std::vector<std::vector<int64_t>> clusters_;
  std::optional<RiskSets> risk_sets_;
  std::vector<double> slopes_, weights_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_LIKELIHOOD_H_
