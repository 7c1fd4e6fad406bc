#include "common/model/models/scalar_model.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/model/batch_ops.h"
#include "common/model/clipping.h"

namespace parley {
namespace {

enum Slot : size_t { kOutputs, kScratch, kWeights, kSaid, kFactors };

template <typename T>
class ScalarModel final : public Model<T>, public ClippingModel<T> {
 public:
  ScalarModel(ParameterSpec spec, int64_t features, bool bias,
              std::unique_ptr<const ScalarLoss<T>> loss)
      : spec_(std::move(spec)),
        features_(features),
        bias_(bias),
        loss_(std::move(loss)) {}

  const ParameterSpec& spec() const override { return spec_; }
  int64_t features() const override { return features_; }
  TargetKind target_kind() const override { return loss_->target_kind(); }

  void Initialize(Rng&, absl::Span<T> w) const override {
    std::fill(w.begin(), w.end(), T{0});
  }

  double LossAndGradient(absl::Span<const T> w, const Batch<T>& batch,
                         absl::Span<T> gradient,
                         Workspace<T>& workspace) const override {
    const Kernels<T>& k = KernelsFor<T>();
    std::fill(gradient.begin(), gradient.end(), T{0});
    const T share = static_cast<T>(1.0 / static_cast<double>(batch.rows));
    double sum = 0;
    ForBlocks(batch, [&](const Batch<T>& block) {
      T* z = Outputs(w, block, workspace.Get(kOutputs, block.rows));
      const T* const weights = Weights(block, workspace);
      sum += loss_->Slopes(block.rows, block.target, weights, z,
                           workspace.Get(kScratch, 2 * block.rows));
      Multiply(block.rows, weights, z);
      k.scale(block.rows, share, z);
      AddGradient(block, z, gradient);
    });
    return sum / static_cast<double>(batch.rows);
  }

  // Xᵀ·diag(ℓ″)·X·v / n.
  void HessianVectorProduct(absl::Span<const T> w, absl::Span<const T> v,
                            const Batch<T>& batch, absl::Span<T> out,
                            Workspace<T>& workspace) const override {
    std::fill(out.begin(), out.end(), T{0});
    const T share = static_cast<T>(1.0 / static_cast<double>(batch.rows));
    ForBlocks(batch, [&](const Batch<T>& block) {
      T* z = Outputs(w, block, workspace.Get(kOutputs, block.rows));
      const T* change = Outputs(v, block, workspace.Get(kScratch, block.rows));
      loss_->Curvatures(block.rows, block.target, z);
      Multiply(block.rows, Weights(block, workspace), z);
      for (int64_t i = 0; i < block.rows; ++i) z[i] *= share * change[i];
      AddGradient(block, z, out);
    });
  }

  EvalSums Evaluate(absl::Span<const T> w, const Batch<T>& batch,
                    Workspace<T>& workspace,
                    PredictionSink<T>* sink) const override {
    EvalSums sums;
    sums.examples = static_cast<double>(batch.rows);
    ForBlocks(batch, [&](const Batch<T>& block) {
      T* z = Outputs(w, block, workspace.Get(kOutputs, block.rows));
      sums.correct += loss_->Correct(block.rows, block.target, z);
      if (sink != nullptr) Tell(block, z, workspace, *sink);
      sums.loss +=
          loss_->Slopes(block.rows, block.target, Weights(block, workspace), z,
                        workspace.Get(kScratch, 2 * block.rows));
    });
    return sums;
  }

  const ClippingModel<T>* clipping() const override { return this; }
  bool TakesRow(const Batch<T>&, int64_t) const override { return true; }

  void AddClippedRows(absl::Span<const T> w, const Batch<T>& batch,
                      double limit, absl::Span<T> sum,
                      Workspace<T>& workspace) const override {
    ForBlocks(batch, [&](const Batch<T>& block) {
      T* z = Outputs(w, block, workspace.Get(kOutputs, block.rows));
      loss_->Slopes(block.rows, block.target, nullptr, z,
                    workspace.Get(kScratch, 2 * block.rows));
      Multiply(block.rows, Weights(block, workspace), z);
      const DensePass<T> pass = {block, 1, z, sum.data(),
                                 bias_ ? &sum[features_] : nullptr};
      T* const factors = workspace.Get(kFactors, block.rows);
      for (int64_t row = 0; row < block.rows; ++row) {
        factors[row] = ClipFactor<T>(pass.Squares(row), limit);
      }
      pass.AddScaled(absl::MakeConstSpan(factors, block.rows));
    });
  }

 private:
  // Calls f with blocks of rows that stay in the second-level cache, so that
  // the gradient reads them from there and memory is read once.
  template <typename F>
  void ForBlocks(const Batch<T>& batch, F f) const {
    PARLEY_CHECK(batch.features == features_);
    constexpr int64_t kBlockBytes = 256 << 10, kMaxRows = 512, kMinRows = 16;
    const int64_t row_bytes = features_ * static_cast<int64_t>(sizeof(T));
    const int64_t rows = batch.sparse() ? kMaxRows
                                        : std::clamp(kBlockBytes / row_bytes,
                                                     kMinRows, kMaxRows);
    for (int64_t begin = 0; begin < batch.rows; begin += rows) {
      f(RowRange(batch, begin, std::min(begin + rows, batch.rows)));
    }
  }

  T* Outputs(absl::Span<const T> w, const Batch<T>& block, T* z) const {
    MultiplyBatch(block, 1, w.data(), z);
    if (bias_) {
      for (int64_t i = 0; i < block.rows; ++i) z[i] += w[features_];
    }
    return z;
  }

  // Of each row; null: 1.
  const T* Weights(const Batch<T>& block, Workspace<T>& workspace) const {
    if (block.class_weight == nullptr) return nullptr;
    PARLEY_CHECK(target_kind() == TargetKind::kSign);
    T* const weights = workspace.Get(kWeights, block.rows);
    for (int64_t i = 0; i < block.rows; ++i) {
      weights[i] = block.class_weight[block.target[i] > 0 ? 1 : 0];
    }
    return weights;
  }
  static void Multiply(int64_t n, const T* weights, T* x) {
    if (weights == nullptr) return;
    for (int64_t i = 0; i < n; ++i) x[i] *= weights[i];
  }

  void Tell(const Batch<T>& block, const T* z, Workspace<T>& workspace,
            PredictionSink<T>& sink) const {
    if (target_kind() == TargetKind::kReal) {
      return sink.Take({.rows = block.rows,
                        .width = 1,
                        .values = z,
                        .said = z,
                        .target = block.target});
    }
    T* const values = workspace.Get(kScratch, 2 * block.rows);
    T* const said = workspace.Get(kSaid, block.rows);
    for (int64_t i = 0; i < block.rows; ++i) {
      const double log_odds = loss_->LogOdds(static_cast<double>(z[i]));
      const double e = std::exp(-std::abs(log_odds));
      const bool positive = log_odds >= 0;
      values[2 * i + (positive ? 1 : 0)] = static_cast<T>(1 / (1 + e));
      values[2 * i + (positive ? 0 : 1)] = static_cast<T>(e / (1 + e));
      said[i] = static_cast<T>(positive ? 1 : -1);
    }
    sink.Take({.rows = block.rows,
               .width = 2,
               .values = values,
               .said = said,
               .target = block.target});
  }

  void AddGradient(const Batch<T>& block, const T* slopes,
                   absl::Span<T> gradient) const {
    AddTransposed(block, 1, slopes, gradient.data());
    if (bias_) {
      gradient[features_] += static_cast<T>(Sum(block.rows, slopes));
    }
  }

  const ParameterSpec spec_;
  const int64_t features_;
  const bool bias_;
  const std::unique_ptr<const ScalarLoss<T>> loss_;
};

}  // namespace

template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> MakeScalarModel(
    int64_t features, bool bias, std::unique_ptr<const ScalarLoss<T>> loss) {
  std::vector<TensorSpec> tensors = {{.name = "weight", .shape = {features}}};
  if (bias) tensors.push_back({.name = "bias", .shape = {1}});
  PARLEY_ASSIGN_OR_RETURN(
      ParameterSpec spec,
      ParameterSpec::Create(DTypeOf<T>(), std::move(tensors)));
  return std::make_unique<ScalarModel<T>>(std::move(spec), features, bias,
                                          std::move(loss));
}

template absl::StatusOr<std::unique_ptr<Model<float>>> MakeScalarModel(
    int64_t, bool, std::unique_ptr<const ScalarLoss<float>>);
template absl::StatusOr<std::unique_ptr<Model<double>>> MakeScalarModel(
    int64_t, bool, std::unique_ptr<const ScalarLoss<double>>);

}  // namespace parley
