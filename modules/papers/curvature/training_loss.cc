#include "modules/papers/curvature/training_loss.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "modules/papers/curvature/batch_norm.h"

namespace parley {
namespace {

ParameterSpec LearnedSpecOf(const Model<float>& model) {
  std::vector<TensorSpec> tensors;
  for (const TensorSpec& tensor : model.spec().tensors()) {
    if (model.spec().offset(tensors.size()) >= model.learned()) break;
    tensors.push_back(tensor);
  }
  return *ParameterSpec::Create(DType::kFloat64, tensors);
}

class TrainingLoss final : public Model<double> {
 public:
  TrainingLoss(const Model<float>& model, absl::Span<const float> parameters)
      : model_(model),
        spec_(LearnedSpecOf(model)),
        buffers_(parameters.begin() + model.learned(), parameters.end()) {}

  const ParameterSpec& spec() const override { return spec_; }
  int64_t features() const override { return model_.features(); }
  TargetKind target_kind() const override { return model_.target_kind(); }

  void Initialize(Rng& rng, absl::Span<double> w) const override {
    std::vector<float> all(model_.spec().elements());
    model_.Initialize(rng, absl::MakeSpan(all));
    std::copy_n(all.begin(), w.size(), w.begin());
  }

  double LossAndGradient(absl::Span<const double> w, const Batch<double>& batch,
                         absl::Span<double> gradient,
                         Workspace<double>& workspace) const override {
    Call call(*this, w, batch, workspace);
    const double loss = call.Step();
    std::copy_n(call.out.begin(), gradient.size(), gradient.begin());
    return loss;
  }

  void HessianVectorProduct(absl::Span<const double> w,
                            absl::Span<const double> v,
                            const Batch<double>& batch, absl::Span<double> out,
                            Workspace<double>& workspace) const override {
    Call call(*this, w, batch, workspace);
    std::vector<float> along(v.begin(), v.end());
    along.resize(call.w.size());
    model_.HessianVectorProduct(call.w, along, call.rows,
                                absl::MakeSpan(call.out), call.workspace);
    std::copy_n(call.out.begin(), out.size(), out.begin());
  }

  EvalSums Evaluate(absl::Span<const double> w, const Batch<double>& batch,
                    Workspace<double>& workspace,
                    PredictionSink<double>*) const override {
    Call call(*this, w, batch, workspace);
    const double loss = call.Step();
    workspace.Fail(
        RecomputeBatchNorm(model_, call.rows, absl::MakeSpan(call.w)));
    EvalSums sums = model_.Evaluate(call.w, call.rows, call.workspace);
    sums.loss = loss * sums.examples;
    sums.loss_weight.reset();
    return sums;
  }

 private:
  // The arguments of one call in float32. Passes on the model's failure.
  struct Call {
    Call(const TrainingLoss& loss, absl::Span<const double> learned,
         const Batch<double>& batch, Workspace<double>& outer)
        : model(loss.model_),
          caller(outer),
          rows(InFloat(batch, of_rows)),
          w(learned.begin(), learned.end()),
          out(model.spec().elements()) {
      w.insert(w.end(), loss.buffers_.begin(), loss.buffers_.end());
    }
    ~Call() { caller.Fail(workspace.TakeFailure()); }

    double Step() {
      return model.LossAndGradient(w, rows, absl::MakeSpan(out), workspace);
    }

    const Model<float>& model;
    Workspace<double>& caller;
    Workspace<float> of_rows, workspace;
    const Batch<float> rows;
    std::vector<float> w, out;
  };

  const Model<float>& model_;
  const ParameterSpec spec_;
  const std::vector<float> buffers_;
};

}  // namespace

Batch<float> InFloat(const Batch<double>& batch, Workspace<float>& workspace) {
  const auto copy = [&](size_t slot, const double* from, int64_t begin,
                        int64_t end) {
    float* const to = workspace.Get(slot, std::max<int64_t>(end, 1));
    std::copy(from + begin, from + end, to + begin);
    return to;
  };
  Batch<float> rows = {.rows = batch.rows,
                       .features = batch.features,
                       .row_begin = batch.row_begin,
                       .column = batch.column,
                       .target = copy(0, batch.target, 0, batch.rows),
                       .draw = batch.draw};
  if (batch.sparse()) {
    rows.value =
        copy(1, batch.value, batch.row_begin[0], batch.row_begin[batch.rows]);
  } else {
    rows.dense = copy(1, batch.dense, 0, batch.rows * batch.features);
  }
  return rows;
}

std::unique_ptr<Model<double>> TrainingLossOf(
    const Model<float>* model, const ParameterVector& parameters) {
  return std::make_unique<TrainingLoss>(*model, parameters.As<float>());
}

}  // namespace parley
