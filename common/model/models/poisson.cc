// Poisson regression: the negative log-likelihood μ − y·log μ + log y! of a
// count y with the mean μ = exposure·exp(w·x + b).
#include <cmath>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/model/models/log_linear_model.h"
#include "common/model/models/models.h"

namespace parley {
namespace {

template <typename T>
class PoissonModel final : public LogLinearModel<T> {
 public:
  using LogLinearModel<T>::LogLinearModel;

  double LossAndGradient(absl::Span<const T> w, const Batch<T>& batch,
                         absl::Span<T> gradient, Workspace<T>&) const override {
    std::vector<double> z = LogMeans(w, batch);
    const double loss = Loss(z, batch);
    for (int64_t i = 0; i < batch.rows; ++i) {
      z[i] = std::exp(z[i]) - batch.target[i];
    }
    this->Backward(batch, z, gradient);
    return loss / static_cast<double>(batch.rows);
  }

  void HessianVectorProduct(absl::Span<const T> w, absl::Span<const T> v,
                            const Batch<T>& batch, absl::Span<T> out,
                            Workspace<T>&) const override {
    const std::vector<double> z = LogMeans(w, batch);
    std::vector<double> change = this->Scores(v, batch);
    for (int64_t i = 0; i < batch.rows; ++i) change[i] *= std::exp(z[i]);
    this->Backward(batch, change, out);
  }

  EvalSums Evaluate(absl::Span<const T> w, const Batch<T>& batch, Workspace<T>&,
                    PredictionSink<T>* sink) const override {
    const std::vector<double> z = LogMeans(w, batch);
    if (sink != nullptr) this->Predict(z, batch, *sink);
    return {.examples = static_cast<double>(batch.rows),
            .loss = Loss(z, batch)};
  }

  absl::Status CheckInputs(const Batch<T>& batch) const override {
    const std::vector<double> exposures = this->Durations(batch);
    for (int64_t i = 0; i < batch.rows; ++i) {
      if (batch.target[i] >= 0 && exposures[i] > 0) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("row ", i + 1,
                       ": model.poisson needs a count >= 0 as the target, and "
                       "an exposure > 0"));
    }
    return absl::OkStatus();
  }

 private:
  std::vector<double> LogMeans(absl::Span<const T> w,
                               const Batch<T>& batch) const {
    std::vector<double> z = this->Scores(w, batch);
    const std::vector<double> exposures = this->Durations(batch);
    for (int64_t i = 0; i < batch.rows; ++i) z[i] += std::log(exposures[i]);
    return z;
  }

  static double Loss(const std::vector<double>& z, const Batch<T>& batch) {
    double sum = 0;
    int sign;  // Unlike lgamma, lgamma_r is thread-safe.
    for (int64_t i = 0; i < batch.rows; ++i) {
      const double y = batch.target[i];
      sum += std::exp(z[i]) - y * z[i] + lgamma_r(y + 1, &sign);
    }
    return sum;
  }
};

}  // namespace

template <typename T>
ModelOr<T> MakePoisson(const ModelOptions& options) {
  return LogLinearModel<T>::template Make<PoissonModel<T>>(
      options.features, options.bias, options.exposure);
}

template ModelOr<float> MakePoisson(const ModelOptions&);
template ModelOr<double> MakePoisson(const ModelOptions&);

}  // namespace parley
