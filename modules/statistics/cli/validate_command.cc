#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "modules/statistics/cli/analysis_sites.h"
#include "modules/statistics/cli/ask_sites.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/description_output.h"
#include "modules/statistics/cli/plan_advice.h"
#include "modules/statistics/cli/validation_run.h"
#include "modules/statistics/report/sections.h"
#include "modules/tables/cli/unlabelled_rows.h"
#include "modules/tables/survey/provenance.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

struct ValidateFlags {
  std::vector<std::string> thresholds;
  std::optional<double> horizon;
  std::string family, target, label;
};

absl::StatusOr<Json> Validate(const std::string& model,
                              const ValidateFlags& what, AnalysisSites& sites,
                              v1::RunConfig config) {
  config.set_name("validate");
  config.mutable_data()->set_outcome(what.target);
  // The files are the user's own, so no rows need be merged.
  if (sites.are_files()) config.mutable_describe()->set_min_rows(1);
  v1::Validation& settings = *config.mutable_describe()->mutable_validation();
  if (what.horizon) settings.set_horizon(*what.horizon);
  PARLEY_RETURN_IF_ERROR(ReadNumberFlag("--threshold", what.thresholds,
                                        *settings.mutable_thresholds()));
  settings.set_numeric(what.family == "gaussian");
  if (!settings.numeric() && !what.family.empty() &&
      what.family != "binomial") {
    return absl::InvalidArgumentError("--family must be binomial or gaussian");
  }
  PARLEY_RETURN_IF_ERROR(sites.ApplySets(config));

  const bool is_formula = IsFormulaArgument(model);
  if (!(is_formula ? what.target + what.label : what.family).empty()) {
    return absl::InvalidArgumentError(
        "--family is only for a formula, and --target and --class are only for "
        "a saved model");
  }
  if (is_formula) PARLEY_RETURN_IF_ERROR(ValidateExpression(model, config));
  const v1::Data asked = config.data();
  PARLEY_RETURN_IF_ERROR(AttachModels(sites.queue(), config));
  if (!is_formula) {
    PARLEY_ASSIGN_OR_RETURN(
        const SavedModel saved,
        SavedModel::Read(RunPlace::Named(model, sites.queue())));
    PARLEY_RETURN_IF_ERROR(ValidateSavedModel(saved, what.label, config));
    for (const std::string& file : sites.files())
      PARLEY_RETURN_IF_ERROR(CheckPredictionInputs(config, {file, ""}));
  }
  sites.factors().AddLevelsOfModels(asked, config);
  PARLEY_ASSIGN_OR_RETURN(const RunPlace place, sites.Run(config));
  PARLEY_ASSIGN_OR_RETURN(Json result, FetchDescription(place));
  SendCautions(result, sites.events());
  return result;
}

}  // namespace

int ValidateCommand(int argc, const char* const* argv) {
  ValidateFlags what;
  AnalysisSites sites;
  bool json = false, csv = false;
  Flags flags(
      {"parley validate", "MODEL FILE... | MODEL HOST:PORT",
       "Validates a model on the rows of several sites, which send only sums.\n"
       "It prints the AUC or concordance, the calibration, the Brier score "
       "and\n"
       "the measures at thresholds, pooled and by site. The run's report has\n"
       "the ROC, calibration and decision curves.\n"
       "MODEL is a run of the queue, the path of a run's folder or a model's\n"
       "file, or a published model in the form OUTCOME ~ EXPRESSION. A saved\n"
       "model's filter applies, unless there is --where. The sites are as for\n"
       "parley fit.\n",
       "Examples:\n"
       "  $ parley validate runs/heart a.csv b.csv --dir runs/check\n"
       "  $ parley validate fit-3 localhost:7070 --horizon 60 --secure-sum\n"
       "  $ parley validate \"died ~ plogis(-5 + 0.06 * age)\" a.csv b.csv\n"
       "\n"
       "parley describe prints the result of such a run again.\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the model cannot be validated, or a site refused the run\n"
       "  2  invalid command line\n"
       "  3  the run was stopped\n",
       1, 1 + kMaxSiteFiles});
  flags.Add("csv", &csv, "",
            "Print all numbers as CSV; notes go to standard error.");
  flags.Add("json", &json, "", "Print one JSON object.");
  flags.Section("Model");
  flags.Add("threshold", &what.thresholds, "RISK",
            "Count risks from this one on as positive; may be\n"
            "repeated. Default: 0.1, 0.2 and 0.5.");
  flags.Add("horizon", &what.horizon, "TIME",
            "Validate the risk of an event by this time. A Cox model\n"
            "must have been fitted with the same --horizon.");
  flags.Add("target", &what.target, "COLUMN",
            "The outcome. Default: the model's, or each site's own.");
  flags.Add("class", &what.label, "LABEL",
            "Validate this class against all others. Default: the\n"
            "second of two.");
  flags.Add("family", &what.family, "FAMILY",
            "gaussian, if the expression predicts a quantity. Default:\n"
            "binomial.");
  sites.AddTo(flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;

  v1::RunConfig config;
  absl::Status usable = flags.CheckNotEmpty({"target", "class", "family"});
  if (json && csv)
    usable =
        absl::InvalidArgumentError("--json and --csv cannot be used together");
  if (usable.ok()) usable = sites.Open(flags, config);
  if (!usable.ok()) return flags.UsageError(usable);
  const auto result = Validate(flags.arguments()[0], what, sites, config);
  if (!result.ok()) return ComplainOfRun(result.status(), config.study());
  const int code = PrintDescription(result, json, csv);
  WarnOfAdvice(config.study(), WarningsOfResult(*result), sites.events());
  return code;
}

}  // namespace parley
