#include "tools/cli/models/predictor.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <limits>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/gossip/exact_average.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/warning.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"
#include "common/measures/pooled_predictions.h"
#include "common/measures/uncertainty_measures.h"
#include "common/report/csv_writer.h"
#include "common/setup/build.h"
#include "common/setup/hooks.h"
#include "common/setup/model_notes.h"
#include "common/setup/own_data.h"
#include "common/setup/sources.h"
#include "modules/statistics/fit/fit_options.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/survey/data_warnings.h"
#include "tools/cli/models/batch_prediction.h"
#include "tools/cli/models/known_classes.h"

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
  PARLEY_RETURN_IF_ERROR(CheckWholeModel(model));
  if (model.limits.contains(kMeanInterceptNote))
    LogWarning(kMeanIntercept,
               "; a site's own is used by parley validate, and by parley "
               "predict with --type");
  if (const auto note = model.limits.find(kWarningsNote);
      note != model.limits.end()) {
    for (const Warning& warning :
         WarningsOfJson(Json::Parse(note->second).value_or(Json())))
      LogWarning(Printable(warning.text, 2000));
  }
  v1::RunConfig run = *model.model;
  ReadAsNewRows(run);
  // Training with privacy.dp takes unreadable values for missing ones, and the
  // model's columns are read in the same way ever after.
  if (model.privacy.contains(kEpsilonNote) && run.data().has_prepare()) {
    run.mutable_privacy()->mutable_dp();
  }
  return run;
}

// As ReadOwnDataForm, for what may be a path alone.
absl::StatusOr<std::string> WordOf(const DataToPredict& data,
                                   const v1::RunConfig& run) {
  if (const auto pictures = PicturesOf(data.data)) {
    if (data.target.empty()) {
      return absl::StrCat("images:", pictures->path,
                          pictures->skip_damaged ? ",skip_damaged=yes" : "");
    }
    return absl::InvalidArgumentError(
        "--target does not apply to pictures, whose labels are the names of "
        "their subfolders");
  }
  if (const auto form = ReadOwnDataForm(data.data);
      form.ok() && !std::holds_alternative<CsvOptions>(*form)) {
    return data.data;
  }
  const std::string& outcome = run.data().outcome();
  if (!outcome.empty() && !data.target.empty() && data.target != outcome) {
    return absl::InvalidArgumentError(
        absl::StrCat("--target is ", data.target,
                     ", but the model's outcome is ", Printable(outcome),
                     "; if the file has another name for it, write "
                     "csv:FILE,rename=OLD=NEW"));
  }
  const std::string& target =
      data.target.empty() ? run.data().test().csv().target() : data.target;
  PARLEY_ASSIGN_OR_RETURN(
      const CsvOptions csv,
      ReadCsvArgument(data.data, outcome.empty() ? target : ""));
  if (csv.target.empty() && outcome.empty()) {
    return absl::InvalidArgumentError(
        "--target COLUMN is required: the model does not record the name of "
        "its target column");
  }
  return CsvArgumentOf(csv);
}

absl::Status CheckHasRows(const std::string& word, int64_t rows) {
  if (rows > 0) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      word, ": no row passes the model's filter and has a valid outcome"));
}

// Loads labelled rows, unless they have a strong sign of bad data.
template <typename T>
absl::StatusOr<PartData<T>> LoadLabelled(const std::string& word,
                                         const v1::RunConfig& run) {
  PARLEY_RETURN_IF_ERROR(CheckEvaluable(run));
  PARLEY_RETURN_IF_ERROR(CheckRowsToEvaluate(word, run));
  PARLEY_ASSIGN_OR_RETURN(PartData<T> rows, LoadOwn<T>(word, run));
  PARLEY_RETURN_IF_ERROR(CheckHasRows(word, rows.train.rows()));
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
      // An amount such as 1234567 is written without an exponent.
      const double whole_digits = std::floor(std::log10(std::abs(answer))) + 2;
      const int digits = whole_digits > digits_ && whole_digits < 22
                             ? static_cast<int>(whole_digits)
                             : digits_;
      return AddCell(style, answer, line, digits);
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
  const auto check = WorkloadModelOf(run).check_parameters;
  if (check == nullptr) return model;
  const absl::Status valid = check(run, has.values.As<float>());
  if (valid.ok()) return model;
  return absl::InvalidArgumentError(
      absl::StrCat(source.file, ": ", valid.message()));
}

absl::StatusOr<ParameterVector> MeanModelOf(
    absl::Span<const SourcedModel> members) {
  if (members[0].model && !WorkloadOf(*members[0].model).averages) {
    return absl::InvalidArgumentError(
        absl::StrCat("this needs the mean of the models, but ",
                     WorkloadOf(*members[0].model).setting,
                     " cannot be averaged; evaluate one model at a time"));
  }
  const auto member = [&](int i) -> absl::StatusOr<WeightedModel> {
    const NamedParameters& parameters = members[i].parameters;
    return WeightedModel{parameters.values.Clone(), parameters.weight};
  };
  return ExactAverage(static_cast<int>(members.size()), member);
}

// Returns true if one set is a contiguous part of the other, as is a copy of a
// file or of its first lines. Single rows may be equal by chance.
template <typename T>
bool AreTheSameRows(Batch<T> all, Batch<T> part) {
  if (all.rows < part.rows) std::swap(all, part);
  if (part.rows == 0 || all.sparse() != part.sparse()) return false;
  const auto values = [](const Batch<T>& rows, int64_t r) {
    return rows.sparse()
               ? absl::MakeConstSpan(rows.value + rows.row_begin[r],
                                     rows.value + rows.row_begin[r + 1])
               : absl::MakeConstSpan(rows.dense + r * rows.features,
                                     rows.features);
  };
  for (int64_t begin = 0; begin + part.rows <= all.rows; ++begin) {
    int64_t r = 0;
    while (r < part.rows && all.target[begin + r] == part.target[r] &&
           values(all, begin + r) == values(part, r)) {
      ++r;
    }
    if (r == part.rows) return true;
  }
  return false;
}

// Returns nothing unless `options` asks for a posterior. Its held-out rows have
// the column `target`, and must differ from `evaluated`.
template <typename T>
absl::StatusOr<std::optional<Posterior<T>>> MakePosterior(
    const Model<T>& model, absl::Span<const SourcedModel> members,
    const v1::RunConfig& run, const PosteriorOptions& options,
    const std::string& target, const Batch<T>& evaluated = {}) {
  if (!options.posterior) return std::nullopt;
  Dataset<T> held_out;
  const auto load = [&]() -> absl::Status {
    if (options.held_out.empty()) return absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(const std::string word,
                            WordOf({options.held_out, target}, run));
    PARLEY_ASSIGN_OR_RETURN(const PartData<T> part, LoadLabelled<T>(word, run));
    held_out = part.train;
    if (!AreTheSameRows(held_out.All(), evaluated)) {
      return model.CheckInputs(held_out.All());
    }
    return absl::InvalidArgumentError(
        absl::StrCat(options.held_out,
                     " repeats the evaluated rows, which would make the "
                     "results look too good; use separate rows"));
  };
  if (const absl::Status loaded = load(); !loaded.ok()) {
    return absl::Status(loaded.code(),
                        absl::StrCat("--held-out: ", loaded.message()));
  }
  PARLEY_ASSIGN_OR_RETURN(ParameterVector mean, MeanModelOf(members));
  PARLEY_ASSIGN_OR_RETURN(Posterior<T> posterior,
                          Posterior<T>::Create(&model, members, std::move(mean),
                                               options, held_out));
  return std::optional<Posterior<T>>(std::move(posterior));
}

template <typename T>
absl::Status PredictAs(absl::Span<const SourcedModel> members,
                       const PosteriorOptions& options,
                       const v1::RunConfig& run, const DataToPredict& data,
                       Write write) {
  PARLEY_ASSIGN_OR_RETURN(const auto model, Prepare<T>(members[0], run));
  PARLEY_ASSIGN_OR_RETURN(auto posterior, MakePosterior(*model, members, run,
                                                        options, data.target));
  if (posterior)
    std::fprintf(stderr, "%s\n", posterior->fit().Describe().c_str());
  const Sayings sayings(run.model(), std::numeric_limits<T>::digits10);
  const bool several = members.size() > 1;
  Workspace<T> workspace;
  const auto predict =
      [&](const Batch<T>& batch) -> absl::StatusOr<PooledPredictions> {
    if (posterior) return posterior->Predict(batch);
    PooledPredictions pooled;
    for (const SourcedModel& member : members) {
      PARLEY_ASSIGN_OR_RETURN(
          const PooledPredictions one,
          PredictBatch(*model, member.parameters.values, batch, workspace));
      pooled.Pool(one);
    }
    return pooled;
  };
  bool headed = false;
  const auto take = [&](const UnlabelledRows<T>& rows) -> absl::Status {
    PooledPredictions pooled;
    if (rows.batch.rows > 0) {
      PARLEY_RETURN_IF_ERROR(model->CheckInputs(rows.batch));
      PARLEY_ASSIGN_OR_RETURN(pooled, predict(rows.batch));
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

// Only the Poisson model has an input that can stand for a formula's offset.
absl::Status TakeOffsetAsExposure(v1::RunConfig& run) {
  const absl::StatusOr<Formula> formula = ParseFormula(run.data().formula());
  if (!formula.ok() || formula->offsets.empty()) return absl::OkStatus();
  if (!run.model().has_poisson()) {
    return absl::InvalidArgumentError(
        "the model's formula has an offset, so add --type response");
  }
  Syntax exposure = MakeCall("exp", {SumOfOffsets(*formula)});
  if (const std::string& own = run.model().poisson().exposure(); !own.empty()) {
    exposure =
        MakeCall("*", {exposure, {.kind = Syntax::Kind::kName, .text = own}});
  }
  v1::DerivedColumn& column = *run.mutable_data()->add_derive();
  column.set_name(Deparse(exposure));
  column.set_expression(column.name());
  run.mutable_model()->mutable_poisson()->set_exposure(column.name());
  return absl::OkStatus();
}

absl::Status PredictWith(absl::Span<const SourcedModel> members,
                         const PosteriorOptions& options,
                         const DataToPredict& data, Write write) {
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig run, ModelOf(members[0]));
  PARLEY_RETURN_IF_ERROR(TakeOffsetAsExposure(run));
  return members[0].parameters.spec.dtype() == DType::kFloat32
             ? PredictAs<float>(members, options, run, data, write)
             : PredictAs<double>(members, options, run, data, write);
}

template <typename T>
absl::StatusOr<Evaluated> EvaluateAs(const SourcedModel& source,
                                     const v1::RunConfig& run,
                                     const std::string& word) {
  PARLEY_ASSIGN_OR_RETURN(const auto model, Prepare<T>(source, run));
  PARLEY_RETURN_IF_ERROR(CheckEvaluable(run));
  PARLEY_RETURN_IF_ERROR(CheckRowsToEvaluate(word, run));
  PARLEY_ASSIGN_OR_RETURN(const KnownClasses<T> known,
                          LoadKnownClasses<T>(word, run));
  PARLEY_RETURN_IF_ERROR(CheckHasRows(word, known.rows.rows()));
  const Batch<T> rows = known.All();
  PARLEY_RETURN_IF_ERROR(model->CheckInputs(rows));
  if (!model->HasLoss(rows)) {
    return absl::InvalidArgumentError(
        "cannot evaluate the model: every label in the data is one that its "
        "loss function ignores (such as PyTorch's ignore_index)");
  }
  Workspace<T> workspace;
  MeasureSink<T> sink;
  const EvalSums sums =
      model->Evaluate(source.parameters.values.As<T>(), rows, workspace, &sink);
  PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
  Evaluated result = {rows.rows + known.unknown_rows,
                      LossAndAccuracy(sums, model->target_kind()),
                      known.unknown_rows};
  if (sums.measurable) result.numbers.merge(sink.measures.Numbers());
  if (known.unknown_rows > 0) {
    result.numbers["accuracy"] *=
        static_cast<double>(rows.rows) / static_cast<double>(result.rows);
    LogWarning(known.unknown_rows, " of ", result.rows,
               " rows have a class that the model does not know, such as ",
               QuoteValue(Printable(known.example, 40)),
               ". They count as wrong in the accuracy, and the other measures "
               "leave them out");
  }
  return result;
}

// Measures an ensemble, its mean model, each member and any posterior on the
// same rows. All but `mean` are borrowed.
template <typename T>
class EnsembleMeter {
 public:
  EnsembleMeter(const Model<T>& model, const SourcedEnsemble& ensemble,
                ParameterVector mean, Posterior<T>* posterior)
      : model_(model),
        members_(ensemble.members),
        mean_(std::move(mean)),
        posterior_(posterior),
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
    if (posterior_ != nullptr) {
      PARLEY_ASSIGN_OR_RETURN(pooled, posterior_->Predict(batch));
      PARLEY_RETURN_IF_ERROR(CheckFinite(pooled));
      add(pooled, of_posterior_);
      if (const std::optional<double> t = posterior_->fit().temperature) {
        add(WithTemperature(of_mean, *t), of_temperature_);
      }
    }
    (unfamiliar ? unfamiliar_rows_ : rows_) += batch.rows;
    return absl::OkStatus();
  }

  EvaluatedEnsemble Result() const {
    EvaluatedEnsemble result = {rows_,
                                unfamiliar_rows_,
                                of_ensemble_.Numbers(),
                                of_mean_.Numbers(),
                                {},
                                of_posterior_.Numbers(),
                                of_temperature_.Numbers(),
                                {}};
    if (posterior_ != nullptr) result.fit = posterior_->fit();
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
  Posterior<T>* const posterior_;  // May be null.
  Workspace<T> workspace_;
  std::vector<UncertaintyMeasures> of_members_;
  UncertaintyMeasures of_ensemble_, of_mean_, of_posterior_, of_temperature_;
  int64_t rows_ = 0, unfamiliar_rows_ = 0;
};

template <typename T>
absl::StatusOr<EvaluatedEnsemble> EvaluateAs(const SourcedEnsemble& ensemble,
                                             const PosteriorOptions& options,
                                             const v1::RunConfig& run,
                                             const std::string& word,
                                             const DataToPredict& unfamiliar) {
  PARLEY_ASSIGN_OR_RETURN(const auto model,
                          Prepare<T>(ensemble.members[0], run));
  PARLEY_ASSIGN_OR_RETURN(const PartData<T> part, LoadLabelled<T>(word, run));
  PARLEY_ASSIGN_OR_RETURN(auto posterior,
                          MakePosterior(*model, ensemble.members, run, options,
                                        unfamiliar.target, part.train.All()));
  PARLEY_ASSIGN_OR_RETURN(
      ParameterVector mean,
      posterior ? posterior->mean().Clone() : MeanModelOf(ensemble.members));
  EnsembleMeter<T> meter(*model, ensemble, std::move(mean),
                         posterior ? &*posterior : nullptr);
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

// Appends the cells of a row's features, with the digits that restore them.
void AddFeatures(const UnlabelledRows<float>& rows, int64_t row,
                 std::string* line) {
  const Batch<float>& batch = rows.batch;
  std::vector<float> values(batch.features);
  if (batch.sparse()) {
    for (int64_t i = batch.row_begin[row]; i < batch.row_begin[row + 1]; ++i) {
      values[batch.column[i]] = batch.value[i];
    }
  } else {
    std::copy_n(batch.dense + row * batch.features, batch.features,
                values.begin());
  }
  for (const float x : values) {
    char text[32];
    char* const end =
        std::isnan(x) ? text : std::to_chars(text, text + sizeof text, x).ptr;
    if (rows.style.decimal_comma) std::replace(text, end, '.', ',');
    AddCell(rows.style, absl::string_view(text, end - text), line);
  }
}

}  // namespace

absl::Status WriteFeatures(const SourcedModel& model, DataToPredict data,
                           Write write) {
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig run, ModelOf(model));
  const auto feature_names = WorkloadModelOf(run).feature_names;
  if (feature_names == nullptr) {
    return absl::InvalidArgumentError(absl::StrCat(
        model.file, ": features are available only for model.trees"));
  }
  PARLEY_RETURN_IF_ERROR(Prepare<float>(model, run).status());
  const std::vector<std::string> names = feature_names(run);
  data.alone = true;
  bool headed = false;
  const auto take = [&](const UnlabelledRows<float>& rows) {
    std::string text;
    if (!std::exchange(headed, true)) {
      for (const std::string& name : names) AddCell(rows.style, name, &text);
      text += '\n';
    }
    for (int64_t row = 0; row < rows.batch.rows; ++row) {
      std::string line;
      AddFeatures(rows, row, &line);
      absl::StrAppend(&text, line, "\n");
    }
    return write(text);
  };
  return ReadUnlabelled<float>(run, data, take);
}

absl::Status Predict(const SourcedModel& model, const DataToPredict& data,
                     Write write) {
  return PredictWith(absl::MakeConstSpan(&model, 1), {}, data, write);
}

absl::Status Predict(const SourcedEnsemble& ensemble,
                     const PosteriorOptions& options, const DataToPredict& data,
                     Write write) {
  return PredictWith(ensemble.members, options, data, write);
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
                                           const PosteriorOptions& options,
                                           const DataToPredict& data,
                                           const std::string& unfamiliar) {
  const SourcedModel& first = ensemble.members[0];
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig run, ModelOf(first));
  PARLEY_ASSIGN_OR_RETURN(const std::string word, WordOf(data, run));
  const DataToPredict others = {unfamiliar, data.target, /*alone=*/true,
                                /*is_unfamiliar=*/true};
  return first.parameters.spec.dtype() == DType::kFloat32
             ? EvaluateAs<float>(ensemble, options, run, word, others)
             : EvaluateAs<double>(ensemble, options, run, word, others);
}

}  // namespace parley
