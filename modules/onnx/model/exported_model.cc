#include "modules/onnx/model/exported_model.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/model/batch_ops.h"
#include "modules/onnx/model/exported_file.h"
#include "modules/onnx/model/gradient_difference.h"
#include "modules/onnx/model/onnx_session.h"
#include "modules/onnx/model/row_check.h"
#include "modules/onnx/model/target_scores.h"

namespace parley {
namespace {

constexpr int64_t kRowsAtOnce = 64;  // Bounds an evaluation's memory.

// Holds a step's inputs or outputs, in the element types that it requires.
class Arrays {
 public:
  absl::Span<const OnnxArray> all() const { return arrays_; }

  // Borrows `data`.
  void Add(const OnnxValue& value, int64_t rows, const float* data) {
    Add(value.name, value, rows, const_cast<float*>(data));
  }
  void Add(const std::string& name, const OnnxValue& value, int64_t rows,
           void* data) {
    names_.push_back(std::make_unique<std::string>(name));
    shapes_.push_back(std::make_unique<std::vector<int64_t>>(value.shape));
    if (rows > 0) shapes_.back()->front() = rows;
    arrays_.push_back(
        {names_.back()->c_str(), value.type, *shapes_.back(), data});
  }

  // Allocates `n` elements of `type`, which live as long as this object.
  void* Allocate(OnnxType type, int64_t n) {
    rooms_.emplace_back((n * SizeOf(type) + sizeof(int64_t) - 1) /
                        sizeof(int64_t));
    return rooms_.back().data();
  }

 private:
  std::vector<OnnxArray> arrays_;
  std::vector<std::unique_ptr<std::string>> names_;
  std::vector<std::unique_ptr<std::vector<int64_t>>> shapes_;
  std::vector<std::vector<int64_t>> rooms_;
};

// These convert `n` elements between float and `type`.
void Convert(const float* from, int64_t n, OnnxType type, void* to) {
  if (type == OnnxType::kFloat) {
    std::copy_n(from, n, static_cast<float*>(to));
  } else if (type == OnnxType::kInt64) {
    auto* const out = static_cast<int64_t*>(to);
    for (int64_t i = 0; i < n; ++i) out[i] = std::llrint(from[i]);
  } else {
    auto* const out = static_cast<bool*>(to);
    for (int64_t i = 0; i < n; ++i) out[i] = from[i] != 0;
  }
}
void Convert(const void* from, int64_t n, OnnxType type, float* to) {
  for (int64_t i = 0; i < n; ++i) {
    to[i] = type == OnnxType::kInt64
                ? static_cast<float>(static_cast<const int64_t*>(from)[i])
                : static_cast<float>(static_cast<const bool*>(from)[i]);
  }
}

class Exported final : public Model<float> {
 public:
  Exported(std::string path, std::unique_ptr<ExportedFile> file)
      : path_(std::move(path)),
        training_(file->TrainingStep()),
        evaluation_(file->Evaluation()) {
    file->DropNumbers();
    file_ = std::move(file);
  }

  const ParameterSpec& spec() const override { return file_->spec(); }
  int64_t features() const override { return file_->features(); }
  int64_t learned() const override { return file_->learned(); }
  int64_t fewest_rows() const override { return file_->fewest_rows(); }
  TargetKind target_kind() const override {
    return file_->classes() > 0 ? TargetKind::kClass : TargetKind::kReal;
  }

  // Writes the exported parameters and ignores the seed. Clients never call
  // this, so the file is read again instead of being kept in memory.
  void Initialize(Rng&, absl::Span<float> w) const override {
    const auto file = ExportedFile::Read(path_);
    if (!file.ok()) Fatal(__FILE__, __LINE__, file.status().ToString());
    const ParameterVector start = (*file)->Start();
    std::copy_n(start.As<float>().data(), w.size(), w.data());
  }

  absl::Status CheckInputs(const Batch<float>& batch) const override {
    PARLEY_RETURN_IF_ERROR(evaluation_.Open().status());
    Workspace<float> workspace;
    for (int64_t r = 0; r < batch.rows; ++r) {
      const float* const row = Dense(RowRange(batch, r, r + 1), workspace);
      const absl::Status status = CheckRow(*file_, row, batch.target[r]);
      if (status.ok()) continue;
      return absl::InvalidArgumentError(absl::StrCat(
          "row ", r + 1, " (counting from 1): ", status.message()));
    }
    return absl::OkStatus();
  }

  bool HasLoss(const Batch<float>& batch) const override {
    if (!file_->loss().mean_over_targets) return true;
    Workspace<float> workspace;
    for (int64_t r = 0; r < batch.rows; ++r) {
      const Batch<float> row = RowRange(batch, r, r + 1);
      if (LossWeight(*file_, Targets(row, workspace)) != 0) return true;
    }
    return false;
  }

  WeightedClasses WeighClasses(const Batch<float>& batch) const override {
    const LossFacts& facts = file_->loss();
    if (!facts.mean_over_targets || facts.class_weights.empty()) return {};
    WeightedClasses classes = {
        facts.class_weights, std::vector<int64_t>(facts.class_weights.size())};
    Workspace<float> workspace;
    for (int64_t r = 0; r < batch.rows; ++r) {
      CountTargets(*file_, Targets(RowRange(batch, r, r + 1), workspace),
                   classes.targets);
    }
    return classes;
  }

  bool LosesTheClassOf(const Batch<float>& batch) const override {
    const bool has_batch_norm =
        fewest_rows() > 1 && learned() < spec().elements();
    // After a convolution, a pattern over the positions survives the centring.
    const bool has_convolution = std::ranges::any_of(
        spec().tensors(),
        [](const TensorSpec& tensor) { return tensor.shape.size() > 2; });
    const bool has_one_label =
        file_->classes() > 0 && file_->targets().elements == 1;
    if (!has_batch_norm || has_convolution || !has_one_label) return false;
    return std::count(batch.target, batch.target + batch.rows,
                      batch.target[0]) == batch.rows;
  }

  double LossAndGradient(absl::Span<const float> w, const Batch<float>& batch,
                         absl::Span<float> gradient,
                         Workspace<float>& workspace) const override {
    absl::StatusOr<double> loss = Step(w, batch, gradient, workspace);
    if (loss.ok()) return *loss;
    workspace.Fail(loss.status());
    return std::numeric_limits<double>::quiet_NaN();
  }

  void HessianVectorProduct(absl::Span<const float> w,
                            absl::Span<const float> v,
                            const Batch<float>& batch, absl::Span<float> out,
                            Workspace<float>& workspace) const override {
    HessianTimesByDifference(*this, w, v, batch, out, workspace);
  }

  EvalSums Evaluate(absl::Span<const float> w, const Batch<float>& batch,
                    Workspace<float>& workspace,
                    PredictionSink<float>* sink) const override {
    EvalSums sums;
    for (int64_t begin = 0; begin < batch.rows; begin += kRowsAtOnce) {
      const Batch<float> some =
          RowRange(batch, begin, std::min(begin + kRowsAtOnce, batch.rows));
      const absl::StatusOr<EvalSums> found =
          EvaluateSome(w, some, workspace, sink);
      if (!found.ok()) {
        workspace.Fail(found.status());
        sums.loss = std::numeric_limits<double>::quiet_NaN();
        sums.examples = static_cast<double>(batch.rows);
        return sums;
      }
      sums.Add(*found);
    }
    return sums;
  }

 private:
  enum Slot { kDense, kTargets };

  // A step's session, made when it is first used.
  class Lazy {
   public:
    explicit Lazy(std::string model) : model_(std::move(model)) {}
    absl::StatusOr<const OnnxSession*> Open() const {
      MutexLock lock(mu_);
      if (!session_) {
        PARLEY_ASSIGN_OR_RETURN(session_, OnnxSession::Create(model_));
        model_ = std::string();  // The session has its own copy.
      }
      return session_.get();
    }

   private:
    mutable Mutex mu_;
    mutable std::string model_ GUARDED_BY(mu_);
    mutable std::unique_ptr<OnnxSession> session_ GUARDED_BY(mu_);
  };

  // The batch's features row by row.
  static const float* Dense(const Batch<float>& batch,
                            Workspace<float>& workspace) {
    if (!batch.sparse()) return batch.dense;
    float* const dense = workspace.Get(kDense, batch.rows * batch.features);
    std::fill_n(dense, batch.rows * batch.features, 0.0F);
    for (int64_t r = 0; r < batch.rows; ++r) {
      for (int64_t i = batch.row_begin[r]; i < batch.row_begin[r + 1]; ++i) {
        dense[r * batch.features + batch.column[i]] = batch.value[i];
      }
    }
    return dense;
  }

  void AddState(absl::Span<const float> w, Arrays* in) const {
    for (size_t i = 0; i < file_->state().size(); ++i) {
      const OnnxValue& value = file_->state()[i];
      const float* const from = w.data() + file_->spec().offset(i);
      if (value.type == OnnxType::kFloat) {
        in->Add(value, 0, from);
      } else {
        void* const room = in->Allocate(value.type, value.elements);
        Convert(from, value.elements, value.type, room);
        in->Add(value.name, value, 0, room);
      }
    }
  }

  void AddBatch(const Batch<float>& batch, Workspace<float>& workspace,
                Arrays* in) const {
    const float* const rows = Dense(batch, workspace);
    int64_t column = 0;
    for (const OnnxValue& value : file_->inputs()) {
      const int64_t n = value.elements;
      if (value.type == OnnxType::kFloat && n == batch.features) {
        in->Add(value, batch.rows, rows);
        return AddTargets(batch, workspace, in);
      }
      char* const room =
          static_cast<char*>(in->Allocate(value.type, batch.rows * n));
      for (int64_t r = 0; r < batch.rows; ++r) {
        Convert(rows + r * batch.features + column, n, value.type,
                room + r * n * SizeOf(value.type));
      }
      in->Add(value.name, value, batch.rows, room);
      column += n;
    }
    AddTargets(batch, workspace, in);
  }

  // Returns all targets, row by row. The first of each row is the batch's
  // target, and the others are its last features.
  absl::Span<const float> Targets(const Batch<float>& batch,
                                  Workspace<float>& workspace) const {
    const int64_t n = file_->targets().elements;
    if (n == 1) return absl::MakeConstSpan(batch.target, batch.rows);
    const float* const rows = Dense(batch, workspace);
    float* const all = workspace.Get(kTargets, batch.rows * n);
    for (int64_t r = 0; r < batch.rows; ++r) {
      all[r * n] = batch.target[r];
      std::copy_n(rows + (r + 1) * batch.features - (n - 1), n - 1,
                  all + r * n + 1);
    }
    return absl::MakeConstSpan(all, batch.rows * n);
  }

  void AddTargets(const Batch<float>& batch, Workspace<float>& workspace,
                  Arrays* in) const {
    const OnnxValue& value = file_->targets();
    const absl::Span<const float> targets = Targets(batch, workspace);
    void* const room = in->Allocate(value.type, std::ssize(targets));
    Convert(targets.data(), std::ssize(targets), value.type, room);
    in->Add(value.name, value, batch.rows, room);
  }

  void AddDraws(const Batch<float>& batch, Arrays* in) const {
    for (const OnnxValue& value : file_->draws()) {
      Rng rng(batch.draw, value.name);
      const int64_t n = batch.rows * value.elements;
      auto* const room = static_cast<float*>(in->Allocate(value.type, n));
      if (value.name[0] == 'u') {
        for (int64_t i = 0; i < n; ++i) {  // 24 bits keep the value below 1.
          room[i] = static_cast<float>(rng.Next() >> 40) * 0x1.0p-24F;
        }
      } else {
        for (int64_t i = 0; i < n; ++i) {
          room[i] = static_cast<float>(rng.Normal());
        }
      }
      in->Add(value.name, value, batch.rows, room);
    }
  }

  absl::StatusOr<double> Step(absl::Span<const float> w,
                              const Batch<float>& batch,
                              absl::Span<float> gradient,
                              Workspace<float>& workspace) const {
    PARLEY_ASSIGN_OR_RETURN(const OnnxSession* const session, training_.Open());
    Arrays in, out;
    AddState(w, &in);
    AddBatch(batch, workspace, &in);
    AddDraws(batch, &in);
    float loss = 0;
    out.Add("loss", {}, 0, &loss);
    struct Whole {
      const OnnxValue* value;
      const void* from;
      float* to;
    };
    std::vector<Whole> whole;
    for (size_t i = 0; i < file_->state().size(); ++i) {
      const OnnxValue& value = file_->state()[i];
      float* const to = gradient.data() + file_->spec().offset(i);
      const bool learned = file_->spec().offset(i) < file_->learned();
      const std::string name =
          absl::StrCat(learned ? "gradient:" : "new:", value.name);
      if (value.type == OnnxType::kFloat) {
        out.Add(name, value, 0, to);
      } else {
        void* const room = out.Allocate(value.type, value.elements);
        whole.push_back({&value, room, to});
        out.Add(name, value, 0, room);
      }
    }
    PARLEY_RETURN_IF_ERROR(session->Run(in.all(), out.all()));
    for (const Whole& counter : whole) {
      Convert(counter.from, counter.value->elements, counter.value->type,
              counter.to);
    }
    if (!HasLoss(batch)) {  // The mean is 0/0, to which PyTorch gives no slope.
      for (float& g : gradient.first(file_->learned())) {
        if (!std::isfinite(g)) g = 0;
      }
    }
    return loss;
  }

  absl::StatusOr<EvalSums> EvaluateSome(absl::Span<const float> w,
                                        const Batch<float>& batch,
                                        Workspace<float>& workspace,
                                        PredictionSink<float>* sink) const {
    PARLEY_ASSIGN_OR_RETURN(const OnnxSession* const session,
                            evaluation_.Open());
    Arrays in, out;
    AddState(w, &in);
    AddBatch(batch, workspace, &in);
    float loss = 0;
    out.Add("loss", {}, 0, &loss);
    const OnnxValue& value = file_->said();
    float* const said = static_cast<float*>(
        out.Allocate(value.type, batch.rows * value.elements));
    out.Add(value.name, value, batch.rows, said);
    PARLEY_RETURN_IF_ERROR(session->Run(in.all(), out.all()));
    return ScoreTargets(*file_, Targets(batch, workspace), loss, said, sink);
  }

  const std::string path_;
  std::unique_ptr<const ExportedFile> file_;  // after DropNumbers
  const Lazy training_, evaluation_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Model<float>>> MakeExportedModel(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<ExportedFile> file,
                          ExportedFile::Read(path));
  return std::make_unique<Exported>(path, std::move(file));
}

}  // namespace parley
