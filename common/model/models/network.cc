#include "common/model/models/network.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/model/batch_ops.h"
#include "common/model/clipping.h"
#include "common/model/scratch.h"

namespace parley {
namespace {

// Rows that go through the layers at once: bounds the memory.
constexpr int64_t kBlockRows = 256;
constexpr int64_t kMaxWidth = 65536;

// What is kept of that which enters a layer: it itself, the loss's derivative
// by it, or by what goes into the activation that gave it (delta), and the
// derivative of both along v. What leaves the last layer enters one more.
enum Kind : size_t { kInput, kDelta, kInputAlong, kDeltaAlong, kKinds };

struct Layer {
  int64_t in, out;
  int64_t weight;  // where in the parameters
  int64_t bias;    // or −1
};

template <typename T>
class Network final : public Model<T>, public ClippingModel<T> {
 public:
  Network(ParameterSpec spec, NetworkOptions options, std::vector<Layer> layers,
          std::unique_ptr<const InputLayers<T>> input_layers)
      : spec_(std::move(spec)),
        options_(std::move(options)),
        layers_(std::move(layers)),
        input_layers_(std::move(input_layers)) {}

  const ParameterSpec& spec() const override { return spec_; }
  int64_t features() const override {
    return input_layers_ ? input_layers_->shape().features : layers_.front().in;
  }
  TargetKind target_kind() const override {
    return options_.loss == OutputLoss::kSquared ? TargetKind::kReal
                                                 : TargetKind::kClass;
  }

  void Initialize(Rng& rng, absl::Span<T> w) const override;
  double LossAndGradient(absl::Span<const T> w, const Batch<T>& batch,
                         absl::Span<T> gradient,
                         Workspace<T>& workspace) const override;
  void HessianVectorProduct(absl::Span<const T> w, absl::Span<const T> v,
                            const Batch<T>& batch, absl::Span<T> out,
                            Workspace<T>& workspace) const override;
  EvalSums Evaluate(absl::Span<const T> w, const Batch<T>& batch,
                    Workspace<T>& workspace,
                    PredictionSink<T>* sink) const override;
  absl::Status CheckInputs(const Batch<T>& batch) const override {
    return input_layers_ ? input_layers_->CheckInputs(batch) : absl::OkStatus();
  }

  const ClippingModel<T>* clipping() const override { return this; }
  bool TakesRow(const Batch<T>& batch, int64_t row) const override {
    return (options_.loss == OutputLoss::kSquared ||
            IsClass(batch.target[row])) &&
           CheckInputs(RowRange(batch, row, row + 1)).ok();
  }
  void AddClippedRows(absl::Span<const T> w, const Batch<T>& batch,
                      double limit, absl::Span<T> sum,
                      Workspace<T>& workspace) const override;

 private:
  size_t first_slot() const {
    return input_layers_ ? input_layers_->shape().slots : 0;
  }
  // Of what enters `layer`.
  T* Buffer(Workspace<T>& workspace, Kind kind, size_t layer,
            int64_t rows) const {
    const int64_t width =
        layer < layers_.size() ? layers_[layer].in : layers_.back().out;
    return workspace.Get(first_slot() + 1 + layer * kKinds + kind,
                         rows * width);
  }
  T* LogNormalizers(Workspace<T>& workspace, int64_t rows) const {
    return workspace.Get(first_slot(), rows);
  }

  // Calls f(rows, inputs): some rows of the batch, and what of them enters the
  // first layer.
  template <typename F>
  void ForBlocks(absl::Span<const T> w, const Batch<T>& batch,
                 Workspace<T>& workspace, F f) const {
    PARLEY_CHECK(batch.features == features());
    const int64_t most =
        input_layers_ ? input_layers_->shape().block_rows : kBlockRows;
    for (int64_t begin = 0; begin < batch.rows; begin += most) {
      const Batch<T> rows =
          RowRange(batch, begin, std::min(begin + most, batch.rows));
      f(rows, input_layers_
                  ? Inputs(rows, input_layers_->Forward(w, rows, workspace))
                  : rows);
    }
  }
  Batch<T> Inputs(const Batch<T>& rows, const T* x) const {
    return {.rows = rows.rows,
            .features = layers_.front().in,
            .dense = x,
            .target = rows.target,
            .class_weight = rows.class_weight};
  }

  void Activate(int64_t n, T* x) const {
    options_.activation == Activation::kRelu ? k_.relu(n, x) : k_.tanh(n, x);
  }
  // x *= the activation's derivative where it gave `output`.
  void ActivateBackward(int64_t n, const T* output, T* x) const {
    options_.activation == Activation::kRelu ? k_.relu_backward(n, output, x)
                                             : k_.tanh_backward(n, output, x);
  }

  // Returns the outputs of the last layer; those of the others are kept.
  T* Forward(absl::Span<const T> w, const Batch<T>& block,
             Workspace<T>& workspace) const;
  // The same for the outputs' derivatives along v, after Forward. `block_along`
  // is that of the inputs; null where they do not depend on parameters.
  T* ForwardAlong(absl::Span<const T> w, absl::Span<const T> v,
                  const Batch<T>& block, const T* block_along,
                  Workspace<T>& workspace) const;
  // Returns the sum of the losses, each times its weight, and turns logits z,
  // outputs of the last layer, into softmax(z).
  double Loss(const Batch<T>& block, T* z, Workspace<T>& workspace) const;
  // The same, and z becomes softmax(z) − onehot(target), or z − target: the
  // loss's derivative, without the weight.
  double LossAndDelta(const Batch<T>& block, T* z,
                      Workspace<T>& workspace) const;
  // Each row of numbers times its weight.
  void Weigh(const Batch<T>& block, T* x) const;
  double WeightOf(const Batch<T>& block, int64_t row) const {
    return block.class_weight == nullptr
               ? 1
               : static_cast<double>(
                     block.class_weight[Class(block.target[row])]);
  }
  // Writes what it says of each row into `said`; returns how often that is so.
  double Say(const Batch<T>& block, const T* z, T* said) const;
  bool IsClass(T target) const {
    return target >= 0 && target < static_cast<T>(layers_.back().out);
  }
  int64_t Class(T target) const;
  // Returns the delta of what enters layer l, from that of what leaves it.
  T* DeltaBelow(absl::Span<const T> w, size_t l, int64_t rows, const T* delta,
                Workspace<T>& workspace) const;

  // gradient of layer l's parameters += deltaᵀ·(inputs, 1). `fresh`, of dense
  // rows in the first layer: that of the weights counts as 0.
  void AddGradient(size_t l, const Batch<T>& block, const T* delta,
                   absl::Span<T> gradient, Workspace<T>& workspace,
                   bool fresh = false) const;

  const Kernels<T>& k_ = KernelsFor<T>();
  const ParameterSpec spec_;
  const NetworkOptions options_;
  const std::vector<Layer> layers_;
  const std::unique_ptr<const InputLayers<T>> input_layers_;  // may be null
};

template <typename T>
void Network<T>::Initialize(Rng& rng, absl::Span<T> w) const {
  std::fill(w.begin(), w.end(), T{0});
  if (options_.zero_start) return;
  if (input_layers_) input_layers_->Initialize(rng, w);
  for (size_t l = 0; l < layers_.size(); ++l) {
    const Layer& layer = layers_[l];
    const bool he =
        options_.activation == Activation::kRelu && l + 1 < layers_.size();
    const double limit = std::sqrt(
        6.0 / static_cast<double>(he ? layer.in : layer.in + layer.out));
    for (T& x : w.subspan(layer.weight, layer.in * layer.out)) {
      x = static_cast<T>(limit * (2 * rng.Uniform() - 1));
    }
  }
}

template <typename T>
T* Network<T>::Forward(absl::Span<const T> w, const Batch<T>& block,
                       Workspace<T>& workspace) const {
  T* output = nullptr;
  for (size_t l = 0; l < layers_.size(); ++l) {
    const Layer& layer = layers_[l];
    const T* input = output;
    output = Buffer(workspace, kInput, l + 1, block.rows);
    if (l == 0) {
      MultiplyBatch(block, layer.out, &w[layer.weight], output);
    } else {
      k_.gemm(false, true, block.rows, layer.out, layer.in, T{1}, input,
              &w[layer.weight], T{0}, output);
    }
    if (layer.bias >= 0) {
      k_.add_bias(block.rows, layer.out, &w[layer.bias], output);
    }
    if (l + 1 < layers_.size()) Activate(block.rows * layer.out, output);
  }
  return output;
}

template <typename T>
int64_t Network<T>::Class(T target) const {
  PARLEY_CHECK(IsClass(target));
  return static_cast<int64_t>(target);
}

template <typename T>
double Network<T>::Loss(const Batch<T>& block, T* z,
                        Workspace<T>& workspace) const {
  double sum = 0;
  if (options_.loss == OutputLoss::kSquared) {
    for (int64_t r = 0; r < block.rows; ++r) {
      const T off = z[r] - block.target[r];
      sum += 0.5 * static_cast<double>(off) * static_cast<double>(off);
    }
    return sum;
  }
  const int64_t classes = layers_.back().out;
  for (int64_t r = 0; r < block.rows; ++r) {
    sum -= WeightOf(block, r) *
           static_cast<double>(z[r * classes + Class(block.target[r])]);
  }
  T* log_normalizer = LogNormalizers(workspace, block.rows);
  k_.softmax_rows(block.rows, classes, z, log_normalizer);
  for (int64_t r = 0; r < block.rows; ++r) {
    sum += WeightOf(block, r) * static_cast<double>(log_normalizer[r]);
  }
  return sum;
}

template <typename T>
double Network<T>::LossAndDelta(const Batch<T>& block, T* z,
                                Workspace<T>& workspace) const {
  const double sum = Loss(block, z, workspace);
  const int64_t classes = layers_.back().out;
  for (int64_t r = 0; r < block.rows; ++r) {
    if (options_.loss == OutputLoss::kSquared) {
      z[r] -= block.target[r];
    } else {
      z[r * classes + Class(block.target[r])] -= 1;
    }
  }
  return sum;
}

template <typename T>
void Network<T>::Weigh(const Batch<T>& block, T* x) const {
  if (block.class_weight == nullptr) return;
  const int64_t outputs = layers_.back().out;
  for (int64_t r = 0; r < block.rows; ++r) {
    k_.scale(outputs, static_cast<T>(WeightOf(block, r)), x + r * outputs);
  }
}

template <typename T>
void Network<T>::AddGradient(size_t l, const Batch<T>& block, const T* delta,
                             absl::Span<T> gradient, Workspace<T>& workspace,
                             bool fresh) const {
  const Layer& layer = layers_[l];
  if (fresh) {
    k_.gemm(true, false, layer.out, layer.in, block.rows, T{1}, delta,
            block.dense, T{0}, &gradient[layer.weight]);
  } else if (l == 0) {
    AddTransposed(block, layer.out, delta, &gradient[layer.weight]);
  } else {
    k_.gemm(true, false, layer.out, layer.in, block.rows, T{1}, delta,
            Buffer(workspace, kInput, l, block.rows), T{1},
            &gradient[layer.weight]);
  }
  if (layer.bias >= 0) {
    k_.column_sums(block.rows, layer.out, delta, &gradient[layer.bias]);
  }
}

template <typename T>
T* Network<T>::DeltaBelow(absl::Span<const T> w, size_t l, int64_t rows,
                          const T* delta, Workspace<T>& workspace) const {
  const Layer& layer = layers_[l];
  T* below = Buffer(workspace, kDelta, l, rows);
  k_.gemm(false, false, rows, layer.in, layer.out, T{1}, delta,
          &w[layer.weight], T{0}, below);
  if (l > 0) {
    ActivateBackward(rows * layer.in, Buffer(workspace, kInput, l, rows),
                     below);
  }
  return below;
}

template <typename T>
double Network<T>::LossAndGradient(absl::Span<const T> w, const Batch<T>& batch,
                                   absl::Span<T> gradient,
                                   Workspace<T>& workspace) const {
  // The first layer has most weights. Of dense rows their gradient is written
  // in one pass, without clearing it before.
  const Layer& first = layers_.front();
  bool fresh = !batch.sparse();
  std::fill_n(gradient.begin(), first.weight, T{0});
  std::fill(
      gradient.begin() + first.weight + (fresh ? first.in * first.out : 0),
      gradient.end(), T{0});
  const double rows = static_cast<double>(batch.rows);
  double sum = 0;
  ForBlocks(w, batch, workspace, [&](const auto& some, const auto& block) {
    T* delta = Forward(w, block, workspace);
    sum += LossAndDelta(block, delta, workspace);
    Weigh(block, delta);
    k_.scale(block.rows * layers_.back().out, static_cast<T>(1 / rows), delta);
    for (size_t l = layers_.size(); l-- > 0;) {
      AddGradient(l, block, delta, gradient, workspace,
                  l == 0 && std::exchange(fresh, false));
      if (l == 0 && !input_layers_) break;
      delta = DeltaBelow(w, l, block.rows, delta, workspace);
    }
    if (input_layers_) {
      input_layers_->Backward(w, some, delta, gradient, workspace);
    }
  });
  return sum / rows;
}

template <typename T>
void Network<T>::AddClippedRows(absl::Span<const T> w, const Batch<T>& batch,
                                double limit, absl::Span<T> sum,
                                Workspace<T>& workspace) const {
  ForBlocks(w, batch, workspace, [&](const auto& some, const auto& block) {
    T* delta = Forward(w, block, workspace);
    LossAndDelta(block, delta, workspace);
    Weigh(block, delta);
    std::vector<DensePass<T>> passes;
    for (size_t l = layers_.size(); l-- > 0;) {
      const Layer& layer = layers_[l];
      Batch<T> input = block;
      if (l > 0) {
        input = {.rows = block.rows,
                 .features = layer.in,
                 .dense = Buffer(workspace, kInput, l, block.rows)};
      }
      passes.push_back({input, layer.out, delta, &sum[layer.weight],
                        layer.bias >= 0 ? &sum[layer.bias] : nullptr});
      if (l == 0 && !input_layers_) break;
      delta = DeltaBelow(w, l, block.rows, delta, workspace);
    }
    std::vector<T> factors(block.rows);
    // `squares` is that of the row's gradient in the input layers.
    const auto factor_of = [&](int64_t row, double squares) {
      for (const DensePass<T>& pass : passes) squares += pass.Squares(row);
      return factors[row] = ClipFactor<T>(squares, limit);
    };
    if (input_layers_) {
      input_layers_->BackwardScaled(some, delta, factor_of, sum, workspace);
    } else {
      for (int64_t row = 0; row < block.rows; ++row) factor_of(row, 0);
    }
    for (const DensePass<T>& pass : passes) pass.AddScaled(factors);
  });
}

template <typename T>
T* Network<T>::ForwardAlong(absl::Span<const T> w, absl::Span<const T> v,
                            const Batch<T>& block, const T* block_along,
                            Workspace<T>& workspace) const {
  T* along = nullptr;
  for (size_t l = 0; l < layers_.size(); ++l) {
    const Layer& layer = layers_[l];
    const T* input_along = l == 0 ? block_along : along;
    along = Buffer(workspace, kInputAlong, l + 1, block.rows);
    if (l == 0) {
      MultiplyBatch(block, layer.out, &v[layer.weight], along);
    } else {
      k_.gemm(false, true, block.rows, layer.out, layer.in, T{1},
              Buffer(workspace, kInput, l, block.rows), &v[layer.weight], T{0},
              along);
    }
    if (input_along != nullptr) {
      k_.gemm(false, true, block.rows, layer.out, layer.in, T{1}, input_along,
              &w[layer.weight], T{1}, along);
    }
    if (layer.bias >= 0) {
      k_.add_bias(block.rows, layer.out, &v[layer.bias], along);
    }
    if (l + 1 < layers_.size()) {
      ActivateBackward(block.rows * layer.out,
                       Buffer(workspace, kInput, l + 1, block.rows), along);
    }
  }
  return along;
}

// The R-operator (Pearlmutter 1994): the derivative along v of every step of
// LossAndGradient.
template <typename T>
void Network<T>::HessianVectorProduct(absl::Span<const T> w,
                                      absl::Span<const T> v,
                                      const Batch<T>& batch, absl::Span<T> out,
                                      Workspace<T>& workspace) const {
  std::fill(out.begin(), out.end(), T{0});
  const T share = static_cast<T>(1 / static_cast<double>(batch.rows));
  const int64_t outputs = layers_.back().out;
  ForBlocks(w, batch, workspace, [&](const auto& some, const auto& block) {
    const T* block_along =
        input_layers_ ? input_layers_->ForwardAlong(w, v, some, workspace)
                      : nullptr;
    T* delta = Forward(w, block, workspace);
    T* delta_along = ForwardAlong(w, v, block, block_along, workspace);
    LossAndDelta(block, delta, workspace);
    if (options_.loss == OutputLoss::kCrossEntropy) {
      // (diag(p) − p·pᵀ)·along, where p = delta + onehot(target).
      for (int64_t r = 0; r < block.rows; ++r) {
        T* row = delta + r * outputs;
        T* along = delta_along + r * outputs;
        T& at_target = row[Class(block.target[r])];
        at_target += 1;
        const T mean = k_.dot(outputs, row, along);
        for (int64_t c = 0; c < outputs; ++c)
          along[c] = row[c] * (along[c] - mean);
        at_target -= 1;
      }
    }
    Weigh(block, delta);
    Weigh(block, delta_along);
    k_.scale(block.rows * outputs, share, delta);
    k_.scale(block.rows * outputs, share, delta_along);
    for (size_t l = layers_.size(); l-- > 0;) {
      const Layer& layer = layers_[l];
      AddGradient(l, block, delta_along, out, workspace);
      if (l == 0 && !input_layers_) break;
      const int64_t n = block.rows * layer.in;
      const T* input_along =
          l == 0 ? block_along : Buffer(workspace, kInputAlong, l, block.rows);
      k_.gemm(true, false, layer.out, layer.in, block.rows, T{1}, delta,
              input_along, T{1}, &out[layer.weight]);
      T* below = Buffer(workspace, kDelta, l, block.rows);
      T* below_along = Buffer(workspace, kDeltaAlong, l, block.rows);
      k_.gemm(false, false, block.rows, layer.in, layer.out, T{1}, delta,
              &w[layer.weight], T{0}, below);
      k_.gemm(false, false, block.rows, layer.in, layer.out, T{1}, delta_along,
              &w[layer.weight], T{0}, below_along);
      k_.gemm(false, false, block.rows, layer.in, layer.out, T{1}, delta,
              &v[layer.weight], T{1}, below_along);
      delta = below;
      delta_along = below_along;
      if (l == 0) break;
      const T* input = Buffer(workspace, kInput, l, block.rows);
      ActivateBackward(n, input, below_along);
      if (options_.activation == Activation::kTanh) {
        // The derivative of 1 − a² along v is −2a times that of a.
        for (int64_t i = 0; i < n; ++i) {
          below_along[i] -= 2 * input[i] * input_along[i] * below[i];
        }
      }
      ActivateBackward(n, input, below);
    }
    if (input_layers_) {
      input_layers_->BackwardAlong(w, v, some, delta, delta_along, out,
                                   workspace);
    }
  });
}

template <typename T>
double Network<T>::Say(const Batch<T>& block, const T* z, T* said) const {
  if (options_.loss == OutputLoss::kSquared) {
    std::copy_n(z, block.rows, said);
    return 0;
  }
  const int64_t classes = layers_.back().out;
  int64_t correct = 0;
  for (int64_t r = 0; r < block.rows; ++r) {
    const T* row = z + r * classes;
    const int64_t most = std::max_element(row, row + classes) - row;
    said[r] = static_cast<T>(most);
    correct += most == Class(block.target[r]);
  }
  return static_cast<double>(correct);
}

template <typename T>
EvalSums Network<T>::Evaluate(absl::Span<const T> w, const Batch<T>& batch,
                              Workspace<T>& workspace,
                              PredictionSink<T>* sink) const {
  EvalSums sums;
  sums.examples = static_cast<double>(batch.rows);
  ForBlocks(w, batch, workspace, [&](const auto&, const auto& block) {
    T* z = Forward(w, block, workspace);
    // What a gradient keeps of the outputs is not in use here.
    T* said = Buffer(workspace, kDelta, layers_.size(), block.rows);
    sums.correct += Say(block, z, said);
    sums.loss += Loss(block, z, workspace);
    if (sink == nullptr) return;
    sink->Take({.rows = block.rows,
                .width = layers_.back().out,
                .values = z,
                .said = said,
                .target = block.target});
  });
  return sums;
}

}  // namespace

absl::Status AddLayers(const std::vector<int64_t>& hidden, int64_t outputs,
                       const std::string& activation, NetworkOptions* options) {
  if (activation == "tanh") {
    options->activation = Activation::kTanh;
  } else if (!activation.empty() && activation != "relu") {
    return absl::InvalidArgumentError(absl::StrCat(
        "unknown activation '", activation, "'; expected relu or tanh"));
  }
  for (int64_t width : hidden) {
    if (width < 1 || width > kMaxWidth) {
      return absl::InvalidArgumentError(absl::StrCat(
          "a hidden layer must have 1 to ", kMaxWidth, " units, got ", width));
    }
    options->widths.push_back(width);
  }
  options->widths.push_back(outputs);
  for (size_t l = 0; l + 1 < options->widths.size(); ++l) {
    options->prefixes.push_back(absl::StrCat("layer", l, "."));
  }
  return absl::OkStatus();
}

template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> MakeNetwork(
    NetworkOptions options,
    std::unique_ptr<const InputLayers<T>> input_layers) {
  std::vector<TensorSpec> tensors;
  if (input_layers) tensors = input_layers->shape().tensors;
  const size_t first = tensors.size();
  for (size_t l = 0; l + 1 < options.widths.size(); ++l) {
    const int64_t in = options.widths[l], out = options.widths[l + 1];
    tensors.push_back({.name = absl::StrCat(options.prefixes[l], "weight"),
                       .shape = {out, in}});
    if (options.bias) {
      tensors.push_back(
          {.name = absl::StrCat(options.prefixes[l], "bias"), .shape = {out}});
    }
  }
  PARLEY_ASSIGN_OR_RETURN(
      ParameterSpec spec,
      ParameterSpec::Create(DTypeOf<T>(), std::move(tensors)));
  std::vector<Layer> layers;
  for (size_t l = 0; l + 1 < options.widths.size(); ++l) {
    const size_t tensor = first + (options.bias ? 2 * l : l);
    layers.push_back({.in = options.widths[l],
                      .out = options.widths[l + 1],
                      .weight = spec.offset(tensor),
                      .bias = options.bias ? spec.offset(tensor + 1) : -1});
  }
  // What enters a layer, and the loss's derivative by it.
  double numbers = 0;
  for (size_t l = input_layers ? 0 : 1; l < options.widths.size(); ++l) {
    numbers += 2 * static_cast<double>(options.widths[l]);
  }
  const int64_t rows =
      input_layers ? input_layers->shape().block_rows : kBlockRows;
  PARLEY_RETURN_IF_ERROR(
      CheckScratch(numbers * static_cast<double>(rows) * sizeof(T)));
  return std::make_unique<Network<T>>(std::move(spec), std::move(options),
                                      std::move(layers),
                                      std::move(input_layers));
}

template absl::StatusOr<std::unique_ptr<Model<float>>> MakeNetwork(
    NetworkOptions, std::unique_ptr<const InputLayers<float>>);
template absl::StatusOr<std::unique_ptr<Model<double>>> MakeNetwork(
    NetworkOptions, std::unique_ptr<const InputLayers<double>>);

}  // namespace parley
