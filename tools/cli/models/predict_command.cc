#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/flags.h"
#include "common/base/visible_text.h"
#include "tools/cli/command.h"
#include "tools/cli/coordinator/admin_target.h"
#include "tools/cli/models/ensemble_source.h"
#include "tools/cli/models/model_source.h"
#include "tools/cli/models/predictor.h"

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

}  // namespace

int PredictCommand(int argc, const char* const* argv) {
  ModelChoice choice;
  DataToPredict data;
  bool features = false;
  std::string moment;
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
  if (!fits.ok()) return flags.UsageError(fits);
  const auto source = TargetArgument(flags, choice.security, "MODEL DATA", 1);
  if (!source.ok()) return flags.UsageError(source.status());
  data.data = flags.arguments().back();
  absl::Status status;
  if (moment.empty()) {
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
