#include "modules/statistics/cli/saved_model.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/report/description_file.h"
#include "common/setup/model_notes.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/statistics/cli/fit_output.h"
#include "modules/statistics/fit/baselines.h"
#include "modules/statistics/fit/fit_notes.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/csv/csv_evaluator.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/expressions/functions.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/column_predictor.h"
#include "modules/tables/rules/formula_rules.h"
#include "server/store/run_store.h"
#include "tools/shared/run_files.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

// Returns the call of predict() with the model's columns, and then any offset.
Syntax InputsOfModel(const v1::RunConfig& part) {
  std::vector<Syntax> inputs;
  Formula formula = ParseFormula(part.data().formula()).value_or(Formula());
  for (const FormulaVariable& variable : formula.variables)
    inputs.push_back(variable.value);
  if (part.data().formula().empty()) {
    const auto maker = MakerOf(part);
    const std::vector<std::string> listed(part.data().columns().begin(),
                                          part.data().columns().end());
    for (const std::string& name : maker ? maker->columns() : listed)
      inputs.push_back(NameSyntax(name));
  }
  if (const std::string& exposure = part.model().poisson().exposure();
      !exposure.empty()) {
    formula.offsets.push_back(MakeCall("log", {NameSyntax(exposure)}));
  }
  if (!formula.offsets.empty()) inputs.push_back(SumOfOffsets(formula));
  return MakeCall("predict", std::move(inputs));
}

bool NamesEarlierRun(const v1::DerivedColumn& column) {
  return column.model().empty() &&
         FindCall(ParseOrName(column.expression()), "predict") != nullptr;
}

absl::StatusOr<v1::DerivedColumn> PredictionOfCall(const Syntax& call,
                                                   const AdminTarget& queue,
                                                   v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const CallArguments args,
                          MatchArguments(call, "run type horizon class", 1));
  for (const auto& [name, value] : args.named) {
    if (value->kind !=
        (name == "horizon" ? Syntax::Kind::kNumber : Syntax::Kind::kText)) {
      return BadExpression(call, name == "horizon"
                                     ? "the horizon must be a number"
                                     : "write the " + name + " in quotes");
    }
  }
  PredictionKind kind;
  if (const Syntax* const type = args["type"]) {
    kind.link = type->text == "link" || type->text == "lp";
    if (!kind.link && type->text != "response")
      return BadExpression(call, R"(the type must be "response" or "link")");
  }
  if (args["horizon"] != nullptr) kind.horizon = args["horizon"]->number;
  if (args["class"] != nullptr) kind.label = args["class"]->text;
  PARLEY_ASSIGN_OR_RETURN(
      const SavedModel model,
      SavedModel::Read(RunPlace::Named(args["run"]->text, queue)));
  if (model.lacks_intercepts() && !kind.link) {
    return BadExpression(
        call, absl::StrCat(
                  kMeanIntercept,
                  "; name its run instead of a model's file, or fit it again"));
  }
  return model.Prediction(kind, config);
}

// Replaces each call of predict() in `x`, all of which must equal `call`.
absl::Status ReplacePredictions(const std::string& call,
                                const Syntax& replacement, Syntax& x) {
  if (x.IsCall("predict")) {
    if (Deparse(x) != call)
      return BadExpression(
          x, "derive a column for each prediction, and then combine those");
    x = replacement;
    return absl::OkStatus();
  }
  for (Syntax& arg : x.args)
    PARLEY_RETURN_IF_ERROR(ReplacePredictions(call, replacement, arg));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<SavedModel> SavedModel::Read(const RunPlace& place,
                                            ModelChoice choice) {
  choice.run = place.run;
  absl::StatusOr<SourcedModel> source = ReadModel(place.target, choice);
  if (!source.ok()) {
    std::error_code ignored;
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot read the model ", place.name(), ": ", source.status().message(),
        std::filesystem::exists(place.run, ignored)
            ? "; for the one on this machine, write ./" + place.run
            : ""));
  }
  PARLEY_RETURN_IF_ERROR(CheckWholeModel(*source));
  v1::RunConfig part = source->model.value_or(v1::RunConfig());
  if (!part.has_model()) {
    return absl::FailedPreconditionError(
        place.name() +
        " does not describe a built-in model, or its run has not ended");
  }
  SavedModel model(place, *std::move(source), std::move(part));
  PARLEY_RETURN_IF_ERROR(model.ReadResults());
  return model;
}

absl::Status SavedModel::ReadResults() {
  const absl::StatusOr<AnsweredFit> found = FindFit(place_.target, place_.run);
  if (found.ok()) {
    fit_ = found->fit;
    if (const std::string terms = PenalizedTerms(*fit_); !terms.empty())
      warnings_.push_back(
          "only the ridge penalty determines the coefficients of " + terms);
    lacks_intercepts_ =
        fit_->intercept_per_site() && fit_->sealed_intercepts().empty();
    // R and Python give such names to a list of data frames.
    if (place_.run.empty() && absl::c_linear_search(fit_->sites(), "site-1") &&
        (fit_->intercept_per_site() ||
         !FieldThatCallsSite(part_.data()).empty())) {
      warnings_.emplace_back(
          "the sites are named by their position, such as site-1, so the "
          "predictions are right only for the same sites in the same order; "
          "give the data frames names");
    }
    return absl::OkStatus();
  }
  fit_ = found.status();
  lacks_intercepts_ = source_.limits.contains(kMeanInterceptNote);
  if (!absl::IsNotFound(found.status())) {
    // An outage must not pass for a model without a fit.
    return place_.run.empty() || absl::IsPermissionDenied(found.status())
               ? absl::OkStatus()
               : found.status();
  }
  std::error_code ignored;
  if (place_.run.empty() &&
      !std::filesystem::exists(absl::StrCat(place_.target.name, "/", kRunFile),
                               ignored))
    return absl::OkStatus();
  // A folder states its run's end, and a coordinator serves it in the report.
  const absl::StatusOr<RunSummary> local = ReadRunSummary(
      place_.run.empty() ? place_.target.name
                         : absl::StrCat(place_.target.name, "/", place_.run));
  if (local.ok() && local->state == "finished") return absl::OkStatus();
  const Json run =
      RunInReport(FetchReportPage(place_.target, place_.run).value_or(""))
          .value_or(Json());
  if (TextOrEmpty(MemberOrNull(run, "state")) != "finished")
    warnings_.emplace_back(
        "the training was stopped or has not finished, so the model is "
        "incomplete");
  return absl::OkStatus();
}

std::vector<std::string> SavedModel::Labels() const {
  if (TargetKindOf(part_.model()) == TargetKind::kReal) return {};
  std::vector<std::string> labels = ClassNamesOf(part_.model());
  while (std::ssize(labels) < std::max<int64_t>(part_.model().classes(), 2))
    labels.push_back(absl::StrCat(labels.size()));
  return labels;
}

absl::StatusOr<size_t> SavedModel::OutputOf(const PredictionKind& kind) const {
  const std::vector<std::string> labels = Labels();
  if (kind.label.empty() && labels.size() <= 2) return labels.size() / 2;
  if (labels.empty())
    return absl::InvalidArgumentError(place_.name() + " has no classes");
  if (const auto found = FindLabel(labels, kind.label)) return *found;
  return absl::InvalidArgumentError(
      absl::StrCat("choose one of the model's classes, with --class or "
                   "predict(class = ...): ",
                   Printable(absl::StrJoin(labels, ", "))));
}

Syntax SavedModel::Translate(Syntax expression, int visible, Translation& state,
                             v1::RunConfig& config) const {
  if (--state.budget < 0) return {};
  for (Syntax& arg : expression.args)
    arg = Translate(std::move(arg), visible, state, config);
  while (visible > 0 &&
         part_.data().derive(visible - 1).name() != expression.text)
    --visible;
  if (expression.kind != Syntax::Kind::kName || visible == 0) return expression;

  v1::DerivedColumn earlier = part_.data().derive(visible - 1);
  const auto is_same = [&earlier](const v1::DerivedColumn& own) {
    return own.name() == earlier.name() && own.model() == earlier.model() &&
           Deparse(ParseOrName(own.expression())) ==
               Deparse(ParseOrName(earlier.expression()));
  };
  const auto& derived = config.mutable_data()->derive();
  if (absl::c_any_of(derived, is_same) ||
      absl::c_any_of(config.study().derive(), is_same))
    return expression;
  // A definition that reads its own name applies to the new run's column too.
  const auto own =
      std::ranges::find(derived, earlier.name(), &v1::DerivedColumn::name);
  if (own != derived.end() &&
      !absl::c_linear_search(ColumnsOf(ParseOrName(earlier.expression())),
                             earlier.name())) {
    if (ColumnsOf(ParseOrName(own->expression())).empty()) return expression;
    if (earlier.model().empty()) state.conflict = earlier.name();
  }
  Syntax definition =
      Translate(ParseOrName(earlier.expression()), visible - 1, state, config);
  if (earlier.model().empty()) {
    const bool is_operation = definition.kind == Syntax::Kind::kCall &&
                              !absl::ascii_isalpha(definition.text[0]);
    return is_operation ? MakeCall("(", {std::move(definition)}) : definition;
  }
  earlier.set_expression(Deparse(definition));
  while (absl::c_none_of(derived, is_same)) {
    if (std::ranges::count(derived, earlier.name(), &v1::DerivedColumn::name) >
        0) {
      earlier.mutable_name()->push_back('_');
    } else {
      *config.mutable_data()->add_derive() = earlier;
    }
  }
  return NameSyntax(earlier.name());
}

absl::StatusOr<Syntax> SavedModel::Translate(const Syntax& expression,
                                             v1::RunConfig& config) const {
  Translation state = {kMaxSyntaxBytes / 4};
  const Syntax translated =
      Translate(expression, part_.data().derive_size(), state, config);
  if (!state.conflict.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        place_.name(), " derives ", Printable(state.conflict),
        " differently; give your column another name, or make it a constant "
        "to predict for that value"));
  }
  if (state.budget >= 0 && ParseSyntax(Deparse(translated)).ok())
    return translated;
  return absl::InvalidArgumentError(
      absl::StrCat("the columns of ", place_.name(),
                   " and their definitions are too long for one expression"));
}

absl::Status SavedModel::AddBaselines(double horizon, v1::ColumnModel& model,
                                      Syntax& call) const {
  if (!fit_.ok()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the baseline hazard is in a run's fit, and not in a model's file: ",
        fit_.status().message()));
  }
  const auto baseline =
      std::ranges::find(fit_->baselines(), horizon, &v1::BaselineHazard::time);
  if (baseline == fit_->baselines().end()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the model has no baseline hazard at that time; fit it with --horizon ",
        horizon));
  }
  model.set_horizon(horizon);
  model.set_baseline_hazard(baseline->model_hazard());
  model.mutable_warnings()->MergeFrom(baseline->cautions());
  std::vector<Syntax> strata = StrataWithinSites(part_.data().formula());
  if (strata.empty()) return absl::OkStatus();
  if (baseline->strata().empty()) {
    return absl::FailedPreconditionError(
        "the model has one baseline hazard for all strata, which gives wrong "
        "risks, because Parley 0.5 fitted it; fit it again");
  }
  for (const v1::BaselineHazard& one : baseline->strata()) {
    model.add_stratum_keys(
        StratumKey(absl::StrJoin(one.stratum(), "\n") + "\n"));
    model.add_stratum_hazards(one.model_hazard());
  }
  call.args.push_back(MakeCall("strata", std::move(strata)));
  call.arg_names.emplace_back();
  return absl::OkStatus();
}

absl::StatusOr<v1::DerivedColumn> SavedModel::Prediction(
    const PredictionKind& kind, v1::RunConfig& config) const {
  v1::ColumnModel model;
  // The sites need not know the analyst's folders.
  model.set_origin(
      (std::filesystem::path(place_.name()) / "").parent_path().filename());
  *model.mutable_run()->mutable_model() = part_.model();
  v1::Data& data = *model.mutable_run()->mutable_data();
  data.set_formula(part_.data().formula());
  *data.mutable_columns() = part_.data().columns();
  if (part_.data().has_prepare())
    *data.mutable_prepare() = part_.data().prepare();
  const ParameterVector& values = source_.parameters.values;
  const auto add = [&model](auto all) {
    model.mutable_parameters()->Add(all.begin(), all.end());
  };
  values.dtype() == DType::kFloat32 ? add(values.As<float>())
                                    : add(values.As<double>());
  model.set_link(kind.link);
  PARLEY_ASSIGN_OR_RETURN(const size_t output, OutputOf(kind));
  model.set_output(static_cast<uint32_t>(output));
  model.mutable_warnings()->Assign(warnings_.begin(), warnings_.end());
  if (lacks_intercepts_) model.add_warnings(kMeanIntercept);
  if (fit_.ok()) *model.mutable_sealed_intercepts() = fit_->sealed_intercepts();
  Syntax inputs = InputsOfModel(part_);
  if (kind.horizon) {
    if (kind.link || !part_.model().has_cox())
      return absl::InvalidArgumentError(
          "only the risk of a Cox model has a horizon");
    PARLEY_RETURN_IF_ERROR(AddBaselines(*kind.horizon, model, inputs));
  }
  PARLEY_ASSIGN_OR_RETURN(const Syntax call, Translate(inputs, config));
  PARLEY_RETURN_IF_ERROR(MakeColumnPredictor(model, call.args.size()).status());
  v1::DerivedColumn column;
  column.set_expression(Deparse(call));
  column.set_model(EncodeColumnModel(model));
  if (DecodeColumnModel(column.model()).ok()) return column;
  return absl::InvalidArgumentError(
      absl::StrCat(place_.name(),
                   " is too large to be sent as a column: the limits are 4 "
                   "million parameters, and ",
                   kMaxColumnModelBytes, " bytes once compressed"));
}

absl::Status AttachModels(const AdminTarget& queue, v1::RunConfig& config) {
  if (absl::c_none_of(config.data().derive(), NamesEarlierRun))
    return absl::OkStatus();
  for (v1::DerivedColumn& column :
       std::exchange(*config.mutable_data()->mutable_derive(), {})) {
    if (NamesEarlierRun(column)) {
      Syntax whole = ParseOrName(column.expression());
      const Syntax call = *FindCall(whole, "predict");
      PARLEY_ASSIGN_OR_RETURN(const v1::DerivedColumn prediction,
                              PredictionOfCall(call, queue, config));
      PARLEY_RETURN_IF_ERROR(ReplacePredictions(
          Deparse(call), ParseOrName(prediction.expression()), whole));
      column.set_expression(Deparse(whole));
      column.set_model(prediction.model());
    }
    *config.mutable_data()->add_derive() = std::move(column);
  }
  return absl::OkStatus();
}

}  // namespace parley
