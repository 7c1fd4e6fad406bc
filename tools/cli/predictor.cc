#include "tools/cli/predictor.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/gossip/exact_average.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/build.h"
#include "common/config/data_warnings.h"
#include "common/config/facts.h"
#include "common/config/own_data.h"
#include "common/measures/pooled_predictions.h"
#include "common/measures/uncertainty_measures.h"
#include "tools/cli/csv_argument.h"
#include "tools/cli/csv_writer.h"

namespace parley {
namespace {

using Write = absl::FunctionRef<absl::Status(absl::string_view)>;

absl::StatusOr<v1::RunConfig> ModelOf(const SourcedModel& model) {
  if (!model.model) {
    return absl::FailedPreconditionError(
        absl::StrCat(model.file,
                     " has parameters but no model description (architecture); "
                     "specify the run folder instead"));
  }
  if (model.model->model().has_custom()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the custom model \"", model.model->model().custom().name(),
        "\" can only be run by the program that defines it"));
  }
  return *model.model;
}

// As ReadOwnDataForm, for what may be a path alone.
absl::StatusOr<std::string> WordOf(const DataToPredict& data,
                                   const v1::RunConfig& run) {
  if (const std::optional<std::string> path = PicturePathOf(data.data)) {
    if (data.target.empty()) return absl::StrCat("images:", *path);
    return absl::InvalidArgumentError(
        "--target does not apply to pictures, whose labels are the names of "
        "their subfolders");
  }
  if (CheckOwnData(data.data).ok()) return data.data;
  const std::string& target =
      data.target.empty() ? run.data().test().csv().target() : data.target;
  if (target.empty()) {
    return absl::InvalidArgumentError(
        "--target COLUMN is required: the model does not record the name of "
        "its target column");
  }
  PARLEY_ASSIGN_OR_RETURN(const CsvOptions csv,
                          ReadCsvArgument(data.data, target));
  return CsvArgumentOf(csv);
}

// Loads labelled rows, and warns of values that do not fit the model.
template <typename T>
absl::StatusOr<PartData<T>> LoadLabelled(const std::string& word,
                                         const v1::RunConfig& run) {
  PARLEY_ASSIGN_OR_RETURN(PartData<T> rows, LoadOwn<T>(word, run));
  for (const std::string& warning : ForeignValueWarnings(word, run)) {
    LogWarning(word, ": ", warning);
  }
  return rows;
}

// What the model says, as text for people.
class Sayings {
 public:
  // `digits` is the precision of the model's numbers.
  Sayings(const v1::Model& model, int digits)
      : kind_(TargetKindOf(model)),
        names_(ClassNamesOf(model)),
        digits_(digits) {}

  void AddHeader(const CsvStyle& style, int64_t width,
                 std::string* line) const {
    AddCell(style, "prediction", line);
    if (kind_ == TargetKind::kReal) return;
    for (int64_t i = 0; i < width; ++i) {
      AddCell(style, absl::StrCat("p(", Name(i), ")"), line);
    }
  }
  void Add(const CsvStyle& style, const Predictions<double>& said, int64_t row,
           std::string* line) const {
    const double answer = said.said[row];
    if (kind_ == TargetKind::kReal) {
      return AddCell(style, answer, line, digits_);
    }
    AddCell(style, Name(static_cast<int64_t>(answer)), line);
    for (int64_t i = 0; i < said.width; ++i) {
      AddCell(style, said.values[row * said.width + i], line);
    }
  }

 private:
  std::string Name(int64_t i) const {
    // A model may have more classes than its data had names.
    return i < std::ssize(names_) ? names_[static_cast<size_t>(i)]
                                  : absl::StrCat(i);
  }

  const TargetKind kind_;
  const std::vector<std::string> names_;
  const int digits_;
};

template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> Prepare(const SourcedModel& source,
                                                  const v1::RunConfig& run) {
  PARLEY_ASSIGN_OR_RETURN(auto model,
                          MakeModelOf<T>(run, StatedFacts(run.model())));
  const NamedParameters& has = source.parameters;
  if (has.spec.elements() != model->spec().elements() ||
      has.spec.dtype() != DTypeOf<T>()) {
    return absl::InvalidArgumentError(
        absl::StrCat(source.file,
                     " is damaged or belongs to another run: its parameters do "
                     "not match its model description: expected ",
                     model->spec().ToString(), ", got ", has.spec.ToString()));
  }
  return model;
}

// Of rows that the model has checked, one at least.
template <typename T>
absl::StatusOr<PooledPredictions> PredictBatch(
    const Model<T>& model, const ParameterVector& parameters,
    const Batch<T>& batch, Workspace<T>& workspace) {
  struct Sink final : PredictionSink<T> {
    void Take(const Predictions<T>& some) override { all.Append(some); }
    PooledPredictions all;
  } sink;
  model.Evaluate(parameters.As<T>(), batch, workspace, &sink);
  PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
  if (sink.all.mean().rows != batch.rows) {
    return absl::FailedPreconditionError(
        "models with several targets per row are not supported; write an .onnx "
        "file with parley model export and predict with ONNX Runtime");
  }
  return std::move(sink.all);
}

template <typename T>
absl::Status PredictAs(absl::Span<const SourcedModel> members,
                       const v1::RunConfig& run, const DataToPredict& data,
                       Write write) {
  PARLEY_ASSIGN_OR_RETURN(const auto model, Prepare<T>(members[0], run));
  const Sayings sayings(run.model(), std::numeric_limits<T>::digits10);
  const bool several = members.size() > 1;
  Workspace<T> workspace;
  bool headed = false;
  const auto take = [&](const UnlabelledRows<T>& rows) -> absl::Status {
    PooledPredictions pooled;
    if (rows.batch.rows > 0) {
      PARLEY_RETURN_IF_ERROR(model->CheckInputs(rows.batch));
      for (const SourcedModel& member : members) {
        PARLEY_ASSIGN_OR_RETURN(const PooledPredictions one,
                                PredictBatch(*model, member.parameters.values,
                                             rows.batch, workspace));
        pooled.Pool(one);
      }
    }
    const Predictions<double> mean = pooled.mean();
    std::string text;
    // Of a file without rows, too: programs that read the answer expect one.
    if (!std::exchange(headed, true)) {
      text = rows.header;
      sayings.AddHeader(rows.style,
                        mean.rows > 0
                            ? mean.width
                            : std::max<int64_t>(run.model().classes(), 2),
                        &text);
      if (several) AddCell(rows.style, "disagreement", &text);
      text += '\n';
    }
    for (int64_t row = 0; row < mean.rows; ++row) {
      std::string line = rows.lines[row];
      sayings.Add(rows.style, mean, row, &line);
      if (several) AddCell(rows.style, pooled.Disagreement(row), &line);
      absl::StrAppend(&text, line, "\n");
    }
    return write(text);
  };
  return ReadUnlabelled<T>(run, data, take);
}

absl::Status PredictWith(absl::Span<const SourcedModel> members,
                         const DataToPredict& data, Write write) {
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig run, ModelOf(members[0]));
  return members[0].parameters.spec.dtype() == DType::kFloat32
             ? PredictAs<float>(members, run, data, write)
             : PredictAs<double>(members, run, data, write);
}

template <typename T>
absl::StatusOr<Evaluated> EvaluateAs(const SourcedModel& source,
                                     const v1::RunConfig& run,
                                     const std::string& word) {
  PARLEY_ASSIGN_OR_RETURN(const auto model, Prepare<T>(source, run));
  PARLEY_ASSIGN_OR_RETURN(const PartData<T> rows, LoadLabelled<T>(word, run));
  PARLEY_RETURN_IF_ERROR(model->CheckInputs(rows.train.All()));
  if (!model->HasLoss(rows.train.All())) {
    return absl::InvalidArgumentError(
        "cannot evaluate the model: every label in the data is one that its "
        "loss function ignores (such as PyTorch's ignore_index)");
  }
  Workspace<T> workspace;
  MeasureSink<T> sink;
  const EvalSums sums = model->Evaluate(source.parameters.values.As<T>(),
                                        rows.train.All(), workspace, &sink);
  PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
  Evaluated result = {rows.train.rows(),
                      LossAndAccuracy(sums, model->target_kind())};
  if (sums.measurable) result.numbers.merge(sink.measures.Numbers());
  return result;
}

// Measures an ensemble, its mean model and each member on the same rows. The
// model and the ensemble are borrowed.
template <typename T>
class EnsembleMeter {
 public:
  EnsembleMeter(const Model<T>& model, const SourcedEnsemble& ensemble,
                ParameterVector mean)
      : model_(model),
        members_(ensemble.members),
        mean_(std::move(mean)),
        of_members_(members_.size()) {}

  absl::Status Add(const Batch<T>& batch, bool unfamiliar) {
    if (batch.rows == 0) return absl::OkStatus();
    PARLEY_RETURN_IF_ERROR(model_.CheckInputs(batch));
    const auto add = [&](const PooledPredictions& said,
                         UncertaintyMeasures& to) {
      return unfamiliar ? to.AddUnfamiliar(said) : to.Add(said);
    };
    PooledPredictions pooled;
    for (size_t i = 0; i < members_.size(); ++i) {
      PARLEY_ASSIGN_OR_RETURN(const auto one,
                              Ask(members_[i].parameters.values, batch));
      if (!unfamiliar) PARLEY_RETURN_IF_ERROR(CheckMeasurable(one));
      add(one, of_members_[i]);
      pooled.Pool(one);
    }
    PARLEY_RETURN_IF_ERROR(CheckFinite(pooled));
    add(pooled, of_ensemble_);
    PARLEY_ASSIGN_OR_RETURN(const auto of_mean, Ask(mean_, batch));
    add(of_mean, of_mean_);
    (unfamiliar ? unfamiliar_rows_ : rows_) += batch.rows;
    return absl::OkStatus();
  }

  EvaluatedEnsemble Result() const {
    EvaluatedEnsemble result = {rows_,
                                unfamiliar_rows_,
                                of_ensemble_.Numbers(),
                                of_mean_.Numbers(),
                                {}};
    std::map<std::string, int> counts;  // of members that have the number
    for (const UncertaintyMeasures& member : of_members_) {
      for (const auto& [name, number] : member.Numbers()) {
        double& mean = result.single_peer[name];
        mean += (number - mean) / ++counts[name];
      }
    }
    return result;
  }

 private:
  static absl::Status CheckMeasurable(const PooledPredictions& said) {
    const Predictions<double> mean = said.mean();
    if (std::none_of(mean.target, mean.target + mean.rows,
                     [](double y) { return std::isnan(y); })) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(
        "cannot evaluate an ensemble: --ensemble needs a model trained with a "
        "standard loss, such as cross-entropy or MSE, and a plain label in "
        "every row (no soft or ignored labels); evaluate without --ensemble");
  }
  static absl::Status CheckFinite(const PooledPredictions& said) {
    const Predictions<double> mean = said.mean();
    if (std::all_of(mean.values, mean.values + mean.rows * mean.width,
                    [](double x) { return std::isfinite(x); })) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(
        "a prediction is not finite: the data has values that are too large "
        "for the model, or training diverged");
  }
  absl::StatusOr<PooledPredictions> Ask(const ParameterVector& parameters,
                                        const Batch<T>& batch) {
    PARLEY_ASSIGN_OR_RETURN(
        PooledPredictions said,
        PredictBatch(model_, parameters, batch, workspace_));
    PARLEY_RETURN_IF_ERROR(CheckFinite(said));
    return said;
  }

  const Model<T>& model_;
  const std::vector<SourcedModel>& members_;
  const ParameterVector mean_;
  Workspace<T> workspace_;
  std::vector<UncertaintyMeasures> of_members_;
  UncertaintyMeasures of_ensemble_, of_mean_;
  int64_t rows_ = 0, unfamiliar_rows_ = 0;
};

template <typename T>
absl::StatusOr<EvaluatedEnsemble> EvaluateAs(const SourcedEnsemble& ensemble,
                                             const v1::RunConfig& run,
                                             const std::string& word,
                                             const DataToPredict& unfamiliar) {
  PARLEY_ASSIGN_OR_RETURN(const auto model,
                          Prepare<T>(ensemble.members[0], run));
  const auto member = [&](int i) -> absl::StatusOr<WeightedModel> {
    const NamedParameters& parameters = ensemble.members[i].parameters;
    return WeightedModel{parameters.values.Clone(), parameters.weight};
  };
  PARLEY_ASSIGN_OR_RETURN(
      ParameterVector mean,
      ExactAverage(static_cast<int>(ensemble.members.size()), member));
  EnsembleMeter<T> meter(*model, ensemble, std::move(mean));
  PARLEY_ASSIGN_OR_RETURN(const PartData<T> part, LoadLabelled<T>(word, run));
  for (int64_t begin = 0; begin < part.train.rows(); begin += kRowsAtOnce) {
    const int64_t end = std::min(begin + kRowsAtOnce, part.train.rows());
    PARLEY_RETURN_IF_ERROR(
        meter.Add(part.train.Slice(begin, end).All(), /*unfamiliar=*/false));
  }
  if (unfamiliar.data.empty()) return meter.Result();
  const absl::Status read =
      ReadUnlabelled<T>(run, unfamiliar, [&](const UnlabelledRows<T>& rows) {
        return meter.Add(rows.batch, /*unfamiliar=*/true);
      });
  if (!read.ok()) {
    return absl::Status(read.code(),
                        absl::StrCat("--unfamiliar: ", read.message()));
  }
  EvaluatedEnsemble result = meter.Result();
  if (result.unfamiliar_rows > 0) return result;
  return absl::InvalidArgumentError(
      absl::StrCat("--unfamiliar: ", unfamiliar.data, " has no rows"));
}

}  // namespace

absl::Status Predict(const SourcedModel& model, const DataToPredict& data,
                     Write write) {
  return PredictWith(absl::MakeConstSpan(&model, 1), data, write);
}

absl::Status Predict(const SourcedEnsemble& ensemble, const DataToPredict& data,
                     Write write) {
  return PredictWith(ensemble.members, data, write);
}

absl::StatusOr<Evaluated> Evaluate(const SourcedModel& model,
                                   const DataToPredict& data) {
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig run, ModelOf(model));
  PARLEY_ASSIGN_OR_RETURN(const std::string word, WordOf(data, run));
  return model.parameters.spec.dtype() == DType::kFloat32
             ? EvaluateAs<float>(model, run, word)
             : EvaluateAs<double>(model, run, word);
}

absl::StatusOr<EvaluatedEnsemble> Evaluate(const SourcedEnsemble& ensemble,
                                           const DataToPredict& data,
                                           const std::string& unfamiliar) {
  const SourcedModel& first = ensemble.members[0];
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig run, ModelOf(first));
  PARLEY_ASSIGN_OR_RETURN(const std::string word, WordOf(data, run));
  const DataToPredict others = {unfamiliar, data.target, /*alone=*/true};
  return first.parameters.spec.dtype() == DType::kFloat32
             ? EvaluateAs<float>(ensemble, run, word, others)
             : EvaluateAs<double>(ensemble, run, word, others);
}

}  // namespace parley
