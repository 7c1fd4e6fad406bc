// Cox's model: the negative partial log-likelihood of a batch as one stratum.
// The last feature is the time, and the prediction is the relative hazard.
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/model/models/log_linear_model.h"
#include "common/model/models/models.h"
#include "common/model/risk_sets.h"
#include "common/model/survival.h"

namespace parley {
namespace {

template <typename T>
class CoxModel final : public LogLinearModel<T>, public SurvivalModel {
 public:
  using LogLinearModel<T>::LogLinearModel;

  double LossAndGradient(absl::Span<const T> w, const Batch<T>& batch,
                         absl::Span<T> gradient, Workspace<T>&) const override {
    RiskSets sets(this->Durations(batch), Events(batch));
    const double loss = -sets.SetScores(this->Scores(w, batch));
    std::vector<double> slopes = sets.Spread();
    for (int64_t i = 0; i < batch.rows; ++i) slopes[i] -= batch.target[i];
    this->Backward(batch, slopes, gradient);
    return loss / static_cast<double>(batch.rows);
  }

  void HessianVectorProduct(absl::Span<const T> w, absl::Span<const T> v,
                            const Batch<T>& batch, absl::Span<T> out,
                            Workspace<T>&) const override {
    RiskSets sets(this->Durations(batch), Events(batch));
    sets.SetScores(this->Scores(w, batch));
    std::vector<double> change = this->Scores(v, batch);
    std::vector<double> means;
    sets.ForEachMean(
        1, [&](int64_t row, double* one) { *one = change[row]; },
        [&](const double* mean) { means.push_back(*mean); });
    const std::vector<double> expected = sets.Spread();
    const std::vector<double> shared = sets.Spread(means);
    for (int64_t i = 0; i < batch.rows; ++i) {
      change[i] = expected[i] * change[i] - shared[i];
    }
    this->Backward(batch, change, out);
  }

  EvalSums Evaluate(absl::Span<const T> w, const Batch<T>& batch, Workspace<T>&,
                    PredictionSink<T>* sink) const override {
    const std::vector<double> scores = this->Scores(w, batch);
    const std::vector<double> times = this->Durations(batch);
    const std::vector<bool> events = Events(batch);
    if (auto* const survival = dynamic_cast<SurvivalSink*>(sink)) {
      survival->TakeScores(scores, times, events);
    } else if (sink != nullptr) {
      this->Predict(scores, batch, *sink);
    }
    return {.examples = static_cast<double>(batch.rows),
            .loss = 0 - RiskSets(times, events).SetScores(scores)};
  }

  absl::Status CheckInputs(const Batch<T>& batch) const override {
    const std::vector<double> times = this->Durations(batch);
    for (int64_t i = 0; i < batch.rows; ++i) {
      if ((batch.target[i] == 0 || batch.target[i] == 1) && times[i] >= 0) {
        continue;
      }
      return absl::InvalidArgumentError(absl::StrCat(
          "row ", i + 1,
          ": model.cox needs 0 or 1 as the target, and a time >= 0"));
    }
    return absl::OkStatus();
  }

 private:
  static std::vector<bool> Events(const Batch<T>& batch) {
    return std::vector<bool>(batch.target, batch.target + batch.rows);
  }
};

}  // namespace

template <typename T>
ModelOr<T> MakeCox(const ModelOptions& options) {
  return LogLinearModel<T>::template Make<CoxModel<T>>(
      options.features, /*bias=*/false, /*duration=*/true);
}

template ModelOr<float> MakeCox(const ModelOptions&);
template ModelOr<double> MakeCox(const ModelOptions&);

}  // namespace parley
