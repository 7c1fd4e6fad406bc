#include "modules/statistics/cli/choice_scores.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numbers>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/map_lookup.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/measures/model_measures.h"
#include "common/report/description_file.h"
#include "common/setup/build.h"
#include "common/setup/load.h"
#include "common/setup/own_data.h"
#include "common/setup/sources.h"
#include "modules/statistics/math/score_intervals.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/survey/table_warnings.h"
#include "server/store/run_store.h"
#include "tools/shared/model_source.h"
#include "tools/shared/run_files.h"

namespace parley {
namespace {

constexpr size_t kMainColumns = 5;

// Four digits, or all before the decimal point.
std::string ScoreText(double x) {
  return x >= 1000 ? absl::StrFormat("%.0f", x) : absl::StrFormat("%.4g", x);
}

// Returns how many rows with normal errors would give as precise an RMSE. Long
// tails lower the MAE's ratio to it, from which a kurtosis follows. A sample
// mostly lacks the worst errors, and a small one more so. The constants keep
// the coverage above 90 % for exponential errors and those of t with 4 degrees.
double AsNormalRows(const HeldOutScore& score, double rmse) {
  const auto rows = static_cast<double>(score.rows);
  const double mae = FindValue(score.numbers, "mae").value_or(0);
  if (!(mae > 0)) return rows;
  const double normal_ratio = std::sqrt(2 / std::numbers::pi);
  const double tails =
      std::max(normal_ratio * rmse / mae, 1.0) * (1 + 0.3 / std::sqrt(rows));
  const double kurtosis = 3 * std::pow(tails, 10);
  return std::max(2 * rows / (kurtosis - 1), 2.0);
}

bool HasWarning(const Json& report, const char* code) {
  return std::ranges::any_of(
      MemberOrNull(report, "warnings").items(),
      [code](const Json& one) { return one.TextOf("code") == code; });
}

// If only one class has been held out, a perfect accuracy says nothing.
HeldOutScore UnlessOneClass(HeldOutScore score) {
  const bool has_one_class = FindValue(score.numbers, "accuracy") == 1 &&
                             !score.numbers.contains("auc");
  return has_one_class ? HeldOutScore{} : std::move(score);
}

// Returns the variance that each column adds to a linear model's outputs.
std::vector<std::pair<double, std::string>> SpreadByColumn(
    const SourcedModel& source) {
  const v1::Model& model = source.model->model();
  const auto weights = source.parameters.values.As<double>();
  const int64_t outputs = model.has_softmax() ? model.classes() : 1;
  std::vector<std::pair<double, std::string>> spreads;
  int64_t first = 0;
  for (const auto& column : source.model->data().prepare().prepared()) {
    const v1::PreparedText& text = column.text();
    double spread = 0;
    for (int64_t output = 0; output < outputs; ++output) {
      const auto w = weights.subspan(output * model.features() + first);
      // Numbers are standardized.
      if (column.has_number()) spread += w[0] * w[0];
      double mean = 0;
      for (int i = 0; i < text.shares_size(); ++i) {
        mean += text.shares(i) * w[i];
        spread += text.shares(i) * w[i] * w[i];
      }
      spread -= mean * mean;
    }
    spreads.emplace_back(spread, column.name());
    first += column.has_number() ? 1 + column.number().indicator()
                                 : text.text_size() + text.others();
  }
  return spreads;
}

template <typename T>
absl::StatusOr<HeldOutScore> ScoreAs(const v1::RunConfig& config,
                                     const SourcedModel& source,
                                     const std::vector<std::string>& files) {
  PARLEY_ASSIGN_OR_RETURN(const auto model,
                          MakeModelOf<T>(config, StatedFacts(config.model())));
  Workspace<T> workspace;
  MeasureSink<T> sink;
  EvalSums total;
  for (const std::string& file : files) {
    PARLEY_ASSIGN_OR_RETURN(const PartData<T> rows, LoadOwn<T>(file, config));
    if (rows.held_out.rows() == 0) continue;
    const EvalSums sums =
        model->Evaluate(source.parameters.values.As<T>(), rows.held_out.All(),
                        workspace, &sink);
    total.examples += sums.examples;
    total.loss += sums.loss;
    total.correct += sums.correct;
  }
  PARLEY_RETURN_IF_ERROR(workspace.TakeFailure());
  HeldOutScore score = {static_cast<int64_t>(total.examples),
                        LossAndAccuracy(total, model->target_kind())};
  score.numbers.merge(sink.measures.Numbers());
  return score;
}

}  // namespace

std::string HeldOutScore::ToText(std::optional<double> independent) const {
  std::string text;
  if (const auto accuracy = FindValue(numbers, "accuracy")) {
    text = absl::StrFormat("accuracy %.1f %%", 100 * *accuracy);
    if (independent) {
      const ScoreInterval interval = AccuracyInterval(*accuracy, *independent);
      absl::StrAppendFormat(&text, " (%.1f to %.1f)",
                            100 * interval.low * (1 - lacking),
                            100 * interval.high);
    }
    absl::StrAppendFormat(&text, ", log loss %.3f", numbers.at("loss"));
    if (const auto auc = FindValue(numbers, "auc"))
      absl::StrAppendFormat(&text, ", AUC %.3f", *auc);
    if (lacking > 0) {
      absl::StrAppendFormat(&text, ", without up to %.1f %% of the rows",
                            100 * lacking);
    }
    return text;
  }
  const double rmse = std::sqrt(2 * numbers.at("loss"));
  text = "RMSE " + ScoreText(rmse);
  if (independent) {
    const ScoreInterval interval =
        RmseInterval(rmse, std::min(*independent, AsNormalRows(*this, rmse)));
    absl::StrAppend(&text, " (", ScoreText(interval.low), " to ",
                    ScoreText(interval.high), ")");
  }
  if (const auto r2 = FindValue(numbers, "r2"))
    absl::StrAppendFormat(&text, ", R² %.3f", *r2);
  return text;
}

Json HeldOutScore::ToJson() const {
  Json json = Json::Object();
  json.Set("rows", rows);
  for (const auto& [name, value] : numbers) json.Set(name, value);
  return json;
}

absl::StatusOr<ChoiceRun> ChoiceRun::Read(RunPlace place) {
  PARLEY_ASSIGN_OR_RETURN(const std::string page,
                          FetchReportPage(place.target, place.run));
  PARLEY_ASSIGN_OR_RETURN(Json report, RunInReport(page));
  return ChoiceRun{std::move(place), std::move(report)};
}

HeldOutScore ChoiceRun::Score() const {
  const Json& flow = MemberOrNull(MemberOrNull(report, "provenance"), "flow");
  HeldOutScore score = {MemberOrNull(flow, "held_out").AsInt64().value_or(0)};
  if (HasWarning(report, kRareRows)) {
    // Rows without a target are incomplete too, but a run fails if it would
    // lack more rare ones than this.
    constexpr double kMostLacking = 0.05;
    score.lacking = std::min(
        kMostLacking,
        MemberOrNull(flow, "incomplete").AsDouble().value_or(0) /
            std::max(MemberOrNull(flow, "offered").AsDouble().value_or(0),
                     1.0));
  }
  const auto add = [&score](const std::string& name, const Json& value) {
    if (const auto number = value.AsDouble()) score.numbers[name] = *number;
  };
  if (const Json& best = MemberOrNull(report, "chosen"); !best.is_null()) {
    for (const auto& [name, value] : MemberOrNull(best, "numbers").members())
      add(name, value);
    return UnlessOneClass(std::move(score));
  }
  const auto add_last = [&add](const std::string& name, const Json& column) {
    if (!column.items().empty()) add(name, column.items().back());
  };
  add_last("loss", MemberOrNull(report, "held_out_loss"));
  add_last("accuracy", MemberOrNull(report, "held_out_accuracy"));
  for (const auto& [name, column] :
       MemberOrNull(report, "held_out_measures").members())
    add_last(name, column);
  return UnlessOneClass(std::move(score));
}

bool ChoiceRun::HasRepeatedPersons() const {
  return HasWarning(report, kRepeatedPersons);
}

int64_t ChoiceRun::Round() const {
  const int64_t last = MemberOrNull(report, "rounds_run").AsInt64().value_or(1);
  return MemberOrNull(MemberOrNull(report, "chosen"), "round")
      .AsInt64()
      .value_or(last);
}

absl::StatusOr<std::vector<std::string>> ChoiceRun::Classes() const {
  std::vector<std::string> names = TextsInList(MemberOrNull(report, "classes"));
  if (!names.empty()) return names;
  // The classes 0, 1 and so on have no names.
  PARLEY_ASSIGN_OR_RETURN(const SourcedModel source,
                          ReadModel(place.target, {.run = place.run}));
  if (!source.model || TargetKindOf(source.model->model()) == TargetKind::kReal)
    return names;
  for (int64_t i = 0; i < source.model->model().classes(); ++i)
    names.push_back(absl::StrCat(i));
  return names;
}

absl::StatusOr<std::vector<std::string>> ChoiceRun::MainColumns() const {
  std::vector<std::pair<double, std::string>> sizes;
  if (const Json& trees = MemberOrNull(report, "trees"); !trees.is_null()) {
    for (const Json& one : MemberOrNull(trees, "importance").items()) {
      sizes.emplace_back(MemberOrNull(one, "gain").AsDouble().value_or(0),
                         one.TextOf("column"));
    }
  } else {
    PARLEY_ASSIGN_OR_RETURN(const SourcedModel model,
                            ReadModel(place.target, {.run = place.run}));
    if (model.model) sizes = SpreadByColumn(model);
  }
  std::ranges::sort(sizes, std::greater());
  std::vector<std::string> names;
  for (const auto& [size, name] : sizes) {
    if (size > 0 && names.size() < kMainColumns) names.push_back(name);
  }
  return names;
}

absl::StatusOr<HeldOutScore> ScoreOnFiles(
    const RunPlace& place, const std::vector<std::string>& files) {
  PARLEY_ASSIGN_OR_RETURN(
      v1::RunConfig config,
      LoadRunFile(absl::StrCat(place.target.name, "/", kRunFile)));
  ReadAsNewRows(config);
  PARLEY_ASSIGN_OR_RETURN(const SourcedModel model,
                          ReadModel(place.target, {}));
  return config.precision() == v1::FLOAT64
             ? ScoreAs<double>(config, model, files)
             : ScoreAs<float>(config, model, files);
}

}  // namespace parley
