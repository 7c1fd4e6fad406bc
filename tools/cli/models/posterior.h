// Treats N(w̄, Ξ), the mean and covariance of gossip peers' models, as a
// posterior over the parameters, as arXiv 2306.02913 reads it.
#ifndef PARLEY_TOOLS_CLI_MODELS_POSTERIOR_H_
#define PARLEY_TOOLS_CLI_MODELS_POSTERIOR_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "common/data/dataset.h"
#include "common/measures/pooled_predictions.h"
#include "common/model/model.h"
#include "modules/papers/curvature/disagreement.h"
#include "tools/shared/model_source.h"

namespace parley {

// The flags of the same names.
struct PosteriorOptions {
  bool posterior = false;
  std::string held_out;
  std::optional<double> scale;
  std::optional<int64_t> samples, seed;
};
void AddPosteriorFlags(Flags& flags, PosteriorOptions* options);
// Returns InvalidArgument if a value is out of range or a flag lacks another.
// `moment` is the value of --ensemble.
absl::Status CheckPosteriorFlags(const PosteriorOptions& options,
                                 const std::string& moment);

// The settings of a Posterior, whether given or fitted.
struct PosteriorFit {
  int64_t samples = 0;
  int64_t seed = 0;
  double scale = 0;
  bool scale_is_fitted = false;
  int64_t held_out_rows = 0;
  bool batch_norm = false;  // Whether its statistics were recomputed.
  // Of the mean model. Set for a classifier with held-out rows.
  std::optional<double> temperature;

  // Returns whole sentences about the samples.
  std::string Describe() const;
};

// Temperature scaling (Guo et al. 2017): returns the softmax of ln p divided by
// `temperature`, for one model's probabilities p.
PooledPredictions WithTemperature(const PooledPredictions& one,
                                  double temperature);

// The samples are w̄ + scale·Σ_j z_j (w_j − w̄)/√m with z ~ N(0, I), in pairs
// of z and −z. Only their z and buffers are stored. Not thread-safe. T is float
// or double.
template <typename T>
class Posterior {
 public:
  // Unless `options` gives the scale, chooses the one with the lowest negative
  // log-likelihood on `held_out`, which may otherwise be empty. BatchNorm's
  // statistics are recomputed on those rows for `mean` and for each sample.
  // Borrows `model` and `members`. Returns InvalidArgument if rows are needed
  // but missing or unsuitable, or if a regression's scale is to be fitted.
  static absl::StatusOr<Posterior> Create(
      const Model<T>* model, absl::Span<const SourcedModel> members,
      ParameterVector mean, const PosteriorOptions& options,
      const Dataset<T>& held_out);

  const PosteriorFit& fit() const { return fit_; }
  const ParameterVector& mean() const { return mean_; }

  // Pools the samples' predictions. Requirements and errors as PredictBatch.
  absl::StatusOr<PooledPredictions> Predict(const Batch<T>& batch);

 private:
  Posterior(const Model<T>& model, absl::Span<const SourcedModel> members,
            ParameterVector mean);

  ParameterVector Sample(size_t i) const;
  absl::Status SetScale(double scale, const Batch<T>& held_out);
  absl::StatusOr<double> FitScale(const Batch<T>& held_out, double at_zero);

  const Model<T>& model_;
  Disagreement spread_;
  ParameterVector mean_;
  PosteriorFit fit_;
  std::vector<Point> z_;
  std::vector<std::vector<T>> buffers_;  // Empty without BatchNorm.
  Workspace<T> workspace_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_MODELS_POSTERIOR_H_
