#include <map>
#include <optional>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/printable.h"
#include "common/setup/positive_class.h"
#include "tools/cli/command.h"
#include "tools/cli/models/ensemble_source.h"
#include "tools/cli/models/predictor.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/model_source.h"

namespace parley {
namespace {

constexpr struct {
  const char* title;
  std::map<std::string, double> EvaluatedEnsemble::*numbers;
} kEnsembleColumns[] = {{"ensemble", &EvaluatedEnsemble::ensemble},
                        {"mean_model", &EvaluatedEnsemble::mean_model},
                        {"single_peer", &EvaluatedEnsemble::single_peer},
                        {"posterior", &EvaluatedEnsemble::posterior},
                        {"temperature", &EvaluatedEnsemble::temperature}};

// Returns the class that F1, average precision and the calibration error are
// about, or "" if they are absent or are averages over more than two classes.
std::string PositiveClassFor(const SourcedModel& model,
                             const std::map<std::string, double>& numbers) {
  const bool needed = numbers.contains("f1") ||
                      numbers.contains("average_precision") ||
                      numbers.contains("calibration_error");
  return needed ? PositiveClassOf(model.model->model()) : "";
}

Json EnsembleJson(const SourcedEnsemble& ensemble,
                  const EvaluatedEnsemble& result) {
  Json object = Json::Object();
  object.Set("moment", ensemble.moment);
  object.Set("rounds", Json::Array(ensemble.rounds));
  object.Set("peers", ensemble.members.size());
  object.Set("rows", result.rows);
  object.Set("unfamiliar_rows", result.unfamiliar_rows);
  const std::string positive =
      PositiveClassFor(ensemble.members[0], result.ensemble);
  if (!positive.empty()) object.Set("positive_class", positive);
  for (const auto& [title, numbers] : kEnsembleColumns) {
    if ((result.*numbers).empty()) continue;
    Json column = Json::Object();
    for (const auto& [name, number] : result.*numbers) column.Set(name, number);
    object.Set(title, column);
  }
  if (const auto& fit = result.fit) {
    Json settings = Json::Object();
    settings.Set("samples", fit->samples);
    settings.Set("seed", fit->seed);
    settings.Set("scale", fit->scale);
    settings.Set("held_out_rows", fit->held_out_rows);
    if (fit->temperature) settings.Set("temperature", *fit->temperature);
    object.Set("fit", settings);
  }
  return object;
}

std::string EnsembleTable(const SourcedEnsemble& ensemble,
                          const EvaluatedEnsemble& result) {
  std::string text = absl::StrCat("Using ", ensemble.Describe(), ".\n");
  if (result.fit) absl::StrAppend(&text, result.fit->Describe(), "\n");
  if (result.fit && result.fit->temperature) {
    absl::StrAppendFormat(&text, "The fitted temperature is %.4g.\n",
                          *result.fit->temperature);
  }
  absl::StrAppend(&text, result.rows, " rows");
  if (result.unfamiliar_rows > 0) {
    absl::StrAppend(&text, ", and ", result.unfamiliar_rows,
                    " unfamiliar rows");
  }
  const std::string positive =
      PositiveClassFor(ensemble.members[0], result.ensemble);
  if (!positive.empty()) {
    absl::StrAppend(&text, ". The positive class is ", Printable(positive));
  }
  absl::StrAppendFormat(&text, ".\n\n%27s", "");
  std::set<std::string> names;
  for (const auto& [title, numbers] : kEnsembleColumns) {
    if ((result.*numbers).empty()) continue;
    absl::StrAppendFormat(&text, " %12s", title);
    for (const auto& number : result.*numbers) names.insert(number.first);
  }
  for (const std::string& name : names) {
    absl::StrAppendFormat(&text, "\n%-27s", name);
    for (const auto& column : kEnsembleColumns) {
      const auto& numbers = result.*column.numbers;
      if (numbers.empty()) continue;
      absl::StrAppendFormat(&text, " %12s",
                            numbers.contains(name)
                                ? absl::StrFormat("%.4g", numbers.at(name))
                                : "-");
    }
  }
  return text;
}

}  // namespace

int EvaluateCommand(int argc, const char* const* argv) {
  ModelChoice choice;
  DataToPredict data;
  std::string moment;
  PosteriorOptions posterior;
  std::string unfamiliar;
  bool json = false;
  Flags flags(
      {"parley evaluate", "MODEL DATA",
       absl::StrCat(
           "Evaluates a model on labelled data, and prints the loss and other\n"
           "measures such as accuracy.\n",
           kDataToPredict),
       "For two classes, calibration_error is the mean distance between the\n"
       "predicted and the observed rate of the positive class, in 15 bins.\n"
       "ece is that of the most probable class, so it can be 0 although all\n"
       "risks are too low.\n"
       "\n"
       "--ensemble prints three columns: the peers' mean prediction\n"
       "(ensemble), the model with their mean parameters (mean_model), and\n"
       "the average result of one peer (single_peer). The measures\n"
       "*_auc_wrong and *_auc_unfamiliar show how well disagreement or\n"
       "entropy detects wrong predictions and unfamiliar rows: 0.5 is\n"
       "chance, 1 is perfect. For regression, the 10% of rows with the\n"
       "largest errors count as wrong.\n"
       "\n"
       "--posterior adds the sampled models' mean prediction (posterior) and,\n"
       "with --held-out, the mean model after temperature scaling\n"
       "(temperature).\n"
       "\n"
       "Examples:\n"
       "  $ parley evaluate runs/ours mine.csv\n"
       "  $ parley evaluate model.safetensors mine.csv --target outcome "
       "--json\n"
       "  $ parley evaluate runs/ring mine.csv --ensemble end --unfamiliar "
       "odd.csv\n"
       "  $ parley evaluate runs/ring a.csv --ensemble end --posterior "
       "--held-out b.csv\n",
       1, 2});
  flags.Add("target", &data.target, "COLUMN",
            "Column with the true labels. Default: the target column of\n"
            "the run's data.");
  flags.Add("json", &json, "", "Print one JSON object.");
  AddEnsembleFlag(flags, &moment);
  flags.Add("unfamiliar", &unfamiliar, "DATA",
            "Out-of-distribution rows, to measure how well the ensemble\n"
            "detects them. Their labels are ignored. Requires\n"
            "--ensemble.");
  AddPosteriorFlags(flags, &posterior);
  AddModelFlags(flags, &choice);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  absl::Status fits = CheckEnsembleFlag(moment, choice);
  fits.Update(CheckPosteriorFlags(posterior, moment));
  if (!fits.ok()) return flags.UsageError(fits);
  const auto source = TargetArgument(flags, choice.security, "MODEL DATA", 1);
  if (!source.ok()) return flags.UsageError(source.status());
  data.data = flags.arguments().back();
  if (!moment.empty()) {
    const auto ensemble = ReadEnsemble(source->name, moment);
    if (!ensemble.ok()) return Complain(ensemble.status());
    const auto result = Evaluate(*ensemble, posterior, data, unfamiliar);
    if (!result.ok()) return Complain(result.status());
    absl::PrintF("%s\n", json ? EnsembleJson(*ensemble, *result).ToString()
                              : EnsembleTable(*ensemble, *result));
    return kExitOk;
  }
  if (!unfamiliar.empty()) {
    return flags.UsageError(
        absl::InvalidArgumentError("--unfamiliar requires --ensemble"));
  }
  const auto model = ReadModel(*source, choice);
  if (!model.ok()) return Complain(model.status());
  const auto evaluated = Evaluate(*model, data);
  if (!evaluated.ok()) return Complain(evaluated.status());
  const std::map<std::string, double>& numbers = evaluated->numbers;
  const std::string positive = PositiveClassFor(*model, numbers);
  if (json) {
    Json object = Json::Object();
    object.Set("rows", evaluated->rows);
    if (evaluated->unknown_rows > 0)
      object.Set("unknown_class_rows", evaluated->unknown_rows);
    if (!positive.empty()) object.Set("positive_class", positive);
    for (const auto& [name, number] : numbers) object.Set(name, number);
    absl::PrintF("%s\n", object.ToString());
    return kExitOk;
  }
  absl::PrintF("%-20s %d\n", "rows", evaluated->rows);
  if (!positive.empty()) {
    absl::PrintF("%-20s %s\n", "positive_class", Printable(positive));
  }
  for (const auto& [name, number] : numbers) {
    absl::PrintF("%-20s %.6g\n", name, number);
  }
  return kExitOk;
}

}  // namespace parley
