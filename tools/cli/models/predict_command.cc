#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/setup/model_notes.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/statistics/cli/file_sites.h"
#include "modules/statistics/cli/saved_model.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/site_intercept.h"
#include "tools/cli/command.h"
#include "tools/cli/models/ensemble_source.h"
#include "tools/cli/models/predictor.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/model_source.h"

namespace parley {
namespace {

absl::Status PrintPredictions(absl::string_view rows) {
  // A file gets the rows' values unchanged, but they must not act on a
  // terminal.
  const std::string text =
      isatty(STDOUT_FILENO) == 1 ? VisibleText(rows, "\n") : std::string(rows);
  if (std::fwrite(text.data(), 1, text.size(), stdout) == text.size()) {
    return absl::OkStatus();
  }
  return absl::ErrnoToStatus(errno, "cannot write the predictions");
}

// Writes what predict() gives in a derived column.
absl::Status PredictAsColumn(const AdminTarget& source,
                             const ModelChoice& choice,
                             const PredictionKind& kind, DataToPredict data) {
  PARLEY_ASSIGN_OR_RETURN(const SavedModel model,
                          SavedModel::Read({source, choice.run}, choice));
  if (model.Labels().size() > 2) {
    return absl::InvalidArgumentError(
        "the model has more than two classes, so leave out --type");
  }
  v1::RunConfig run;
  PARLEY_ASSIGN_OR_RETURN(v1::DerivedColumn column,
                          model.Prediction(kind, run));
  PARLEY_ASSIGN_OR_RETURN(v1::ColumnModel used,
                          DecodeColumnModel(column.model()));
  PARLEY_ASSIGN_OR_RETURN(const CsvOptions csv,
                          ReadCsvArgument(data.data, data.target));
  const std::string site = csv.site.empty() ? "" : AsClientName(csv.site);
  if (site != csv.site) data.data += ",site=" + site;
  if (const auto& entries = used.sealed_intercepts();
      !entries.empty() &&
      std::ranges::count(entries, site, SiteOfIntercept) == 0) {
    used.add_warnings(
        absl::StrCat(kMeanIntercept,
                     "; for a fit to files or data frames, name one of its "
                     "sites, as in csv:FILE,site=NAME"));
  }
  for (const std::string& warning : used.warnings())
    std::fprintf(stderr, "%s\n", VisibleText(warning).c_str());
  column.set_name(kPredictionColumn);
  *run.mutable_data()->add_derive() = std::move(column);
  return WritePredictionColumn(run, data, PrintPredictions);
}

}  // namespace

int PredictCommand(int argc, const char* const* argv) {
  ModelChoice choice;
  DataToPredict data;
  bool features = false;
  std::string moment, type;
  std::optional<double> horizon;
  PosteriorOptions posterior;
  Flags flags(
      {"parley predict", "MODEL DATA",
       absl::StrCat(
           "Writes a model's predictions to standard output as CSV: the\n"
           "input columns, the prediction and each class's probability.\n",
           kDataToPredict),
       "The output uses the input's separator and decimal mark. Text that a\n"
       "spreadsheet would treat as a formula is prefixed with an apostrophe.\n"
       "Pictures need no subfolders, and DATA may be a single one. Their "
       "input\n"
       "column is the file's path within the folder.\n"
       "\n"
       "With --ensemble, the prediction is the mean over the peers, and the\n"
       "last column is their disagreement: mutual information in nats for\n"
       "classification, or the standard deviation for regression.\n"
       "With --posterior, sampled models take the place of the peers.\n"
       "\n"
       "Examples:\n"
       "  $ parley predict runs/ours mine.csv > out.csv\n"
       "  $ parley predict runs/ours "
       "'csv:mine.csv,target=outcome,rename=Alter=age'\n"
       "  $ parley predict runs/ring mine.csv --ensemble end --alone\n"
       "  $ parley predict runs/ring mine.csv --ensemble end --posterior "
       "--scale 2\n",
       1, 2});
  flags.Add("alone", &data.alone, "",
            "Omit the input columns from the output.");
  flags.Add("features", &features, "",
            "For boosted trees, write only the model's features, which\n"
            "are the input of its export for xgboost and shap.");
  flags.Add("target", &data.target, "COLUMN",
            "Column with the labels, which is not a feature. Default:\n"
            "the target column of the run's data.");
  flags.Add("type", &type, "TYPE",
            "Write one number as R's predict does: response or link.\n"
            "It is NA if a row lacks a variable of the formula.");
  flags.Add("horizon", &horizon, "TIME",
            "Write a Cox model's risk of an event by this time. It\n"
            "must have been fitted with the same --horizon.");
  AddEnsembleFlag(flags, &moment);
  AddPosteriorFlags(flags, &posterior);
  AddModelFlags(flags, &choice);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  absl::Status fits = CheckEnsembleFlag(moment, choice);
  fits.Update(CheckPosteriorFlags(posterior, moment));
  if (features && !moment.empty()) {
    fits.Update(absl::InvalidArgumentError(
        "--features cannot be combined with --ensemble"));
  }
  const bool as_column = !type.empty() || horizon.has_value();
  if (as_column && (features || !moment.empty())) {
    fits.Update(absl::InvalidArgumentError(
        "--type and --horizon cannot be combined with --features or "
        "--ensemble"));
  }
  fits.Update(flags.CheckNotEmpty({"type"}));
  if (!type.empty() && type != "response" && type != "link")
    fits.Update(absl::InvalidArgumentError("--type must be response or link"));
  if (!fits.ok()) return flags.UsageError(fits);
  const auto source = TargetArgument(flags, choice.security, "MODEL DATA", 1);
  if (!source.ok()) return flags.UsageError(source.status());
  data.data = flags.arguments().back();
  absl::Status status;
  if (as_column) {
    status = PredictAsColumn(*source, choice, {type == "link", horizon}, data);
  } else if (moment.empty()) {
    const auto model = ReadModel(*source, choice);
    if (!model.ok()) return Complain(model.status());
    status = features ? WriteFeatures(*model, data, PrintPredictions)
                      : Predict(*model, data, PrintPredictions);
  } else {
    const auto ensemble = ReadEnsemble(source->name, moment);
    if (!ensemble.ok()) return Complain(ensemble.status());
    std::fprintf(stderr, "Using %s.\n", ensemble->Describe().c_str());
    status = Predict(*ensemble, posterior, data, PrintPredictions);
  }
  // `| head` has had enough, and needs no word of it.
  if (std::ferror(stdout) != 0 && errno == EPIPE) return kExitFailed;
  if (!status.ok()) return Complain(status);
  if (std::fflush(stdout) == 0 || errno == EPIPE) return kExitOk;
  return Complain(absl::ErrnoToStatus(errno, "cannot write the predictions"));
}

}  // namespace parley
