// What the Poisson and Cox models share: a score w·x + b for each row, whose
// last feature may be a duration without a coefficient.
#ifndef PARLEY_COMMON_MODEL_MODELS_LOG_LINEAR_MODEL_H_
#define PARLEY_COMMON_MODEL_MODELS_LOG_LINEAR_MODEL_H_

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "common/base/status_macros.h"
#include "common/model/batch_ops.h"
#include "common/model/models/models.h"

namespace parley {

// The parameters are "weight" and, with a bias, "bias"; they start at zero.
template <typename T>
class LogLinearModel : public Model<T> {
 public:
  struct Shape {
    ParameterSpec spec;
    int64_t weights;
    bool bias, duration;
  };

  template <typename Derived>
  static ModelOr<T> Make(int64_t features, bool bias, bool duration) {
    const int64_t weights = features - (duration ? 1 : 0);
    if (weights < 1) {
      return absl::InvalidArgumentError(
          "the model needs a feature besides its time or exposure");
    }
    std::vector<TensorSpec> tensors = {{.name = "weight", .shape = {weights}}};
    if (bias) tensors.push_back({.name = "bias", .shape = {1}});
    PARLEY_ASSIGN_OR_RETURN(
        ParameterSpec spec,
        ParameterSpec::Create(DTypeOf<T>(), std::move(tensors)));
    return std::make_unique<Derived>(
        Shape{std::move(spec), weights, bias, duration});
  }

  explicit LogLinearModel(Shape shape) : shape_(std::move(shape)) {}

  const ParameterSpec& spec() const override { return shape_.spec; }
  int64_t features() const override {
    return shape_.weights + (shape_.duration ? 1 : 0);
  }
  TargetKind target_kind() const override { return TargetKind::kReal; }
  void Initialize(Rng&, absl::Span<T> w) const override {
    std::ranges::fill(w, T{0});
  }

 protected:
  std::vector<double> Scores(absl::Span<const T> w,
                             const Batch<T>& batch) const {
    std::vector<T> padded(features());
    std::copy_n(w.begin(), shape_.weights, padded.begin());
    return Products(padded, shape_.bias ? w.back() : 0, batch);
  }

  // Returns 1 for each row if the model has no durations.
  std::vector<double> Durations(const Batch<T>& batch) const {
    if (!shape_.duration) return std::vector<double>(batch.rows, 1);
    std::vector<T> last(features());
    last.back() = 1;
    return Products(last, 0, batch);
  }

  // Sets `out` to the mean gradient of a loss with these slopes by the scores.
  void Backward(const Batch<T>& batch, const std::vector<double>& slopes,
                absl::Span<T> out) const {
    std::vector<T> shares(batch.rows), padded(features());
    for (int64_t i = 0; i < batch.rows; ++i) {
      shares[i] = static_cast<T>(slopes[i] / static_cast<double>(batch.rows));
    }
    AddTransposed(batch, 1, shares.data(), padded.data());
    std::copy_n(padded.begin(), shape_.weights, out.begin());
    if (shape_.bias)
      out.back() = static_cast<T>(Sum(batch.rows, shares.data()));
  }

  // Predicts exp(score) for each row.
  static void Predict(const std::vector<double>& scores, const Batch<T>& batch,
                      PredictionSink<T>& sink) {
    std::vector<T> values(scores.size());
    std::ranges::transform(scores, values.begin(), [](double score) {
      return static_cast<T>(std::exp(score));
    });
    sink.Take({.rows = batch.rows,
               .width = 1,
               .values = values.data(),
               .said = values.data(),
               .target = batch.target});
  }

 private:
  static std::vector<double> Products(const std::vector<T>& w, double bias,
                                      const Batch<T>& batch) {
    std::vector<T> products(batch.rows);
    MultiplyBatch(batch, 1, w.data(), products.data());
    std::vector<double> sums(products.begin(), products.end());
    for (double& sum : sums) sum += bias;
    return sums;
  }

  const Shape shape_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_MODELS_LOG_LINEAR_MODEL_H_
