#include <google/protobuf/text_format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/survey_needs.h"
#include "common/features/rules/offered_datasets.h"
#include "common/files/file_io.h"
#include "common/files/parameter_file.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/own_data.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "modules/tables/cli/commands.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/cli/data_profile.h"
#include "modules/tables/cli/picture_summary.h"
#include "modules/tables/cli/starter_run.h"
#include "modules/tables/cli/unlabelled_rows.h"
#include "modules/tables/sources/duckdb_query.h"
#include "modules/tables/sources/sql_query.h"
#include "modules/tables/sources/sql_text.h"
#include "modules/tables/sources/table_file.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/survey.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

// `file` is a path, or has the form of parley-client's --data.
absl::StatusOr<CsvOptions> SourceOf(const std::string& file,
                                    const std::string& target) {
  PARLEY_ASSIGN_OR_RETURN(CsvOptions csv, ReadCsvArgument(file, target));
  if (target.empty() || target == csv.target) return csv;
  return absl::InvalidArgumentError(absl::StrCat(
      file, " specifies a target column that differs from --target ", target));
}

// Loads a run file with the held-out split that its coordinator would choose.
absl::StatusOr<v1::RunConfig> LoadWithSplit(const std::string& run) {
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config, LoadRunFile(run));
  const std::filesystem::path path = std::filesystem::path(".") / run;
  StateSplit(path.filename() != kRunFile || !HasBegun(path.parent_path()),
             &config);
  return config;
}

// Prints what a client with this data would report before the run begins.
int PrintSurveySummary(const std::string& data, const std::string& run) {
  auto config = LoadWithSplit(run);
  if (!config.ok()) return Complain(config.status(), kExitUsage);
  if (!config->data().has_train()) {  // as its coordinator does
    StateFacts(StatedFacts(config->model()), &*config);
  }
  if (!NeedsSurvey(*config) && !ComparesColumns(*config)) {
    return Complain(absl::FailedPreconditionError(absl::StrCat(
        run,
        ": --told has nothing to print: in this run, clients send no column "
        "names or statistics to the coordinator before training")));
  }
  const auto summary = SummarizeOwn(data, *config);
  if (!summary.ok()) return Complain(summary.status());
  std::string text;
  google::protobuf::TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  if (config->has_privacy()) {
    absl::PrintF(
        "# With `privacy`, statistics are sent only masked or noised.\n");
  }
  (void)printer.PrintToString(
      config->has_privacy() ? WithoutStatistics(*summary) : *summary, &text);
  absl::PrintF("%s", text);
  return kExitOk;
}

// Appends the rows as dense tensors, with the values that the model receives.
void AddRows(const std::string& suffix, const Dataset<double>& rows,
             std::vector<TensorSpec>* tensors, std::vector<double>* values) {
  const Batch<double> batch = rows.All();
  tensors->push_back({"x" + suffix, {batch.rows, batch.features}});
  const size_t begin = values->size();
  values->resize(begin + static_cast<size_t>(batch.rows * batch.features));
  double* const x = values->data() + begin;
  if (!batch.sparse()) {
    std::copy_n(batch.dense, batch.rows * batch.features, x);
  } else {
    for (int64_t row = 0; row < batch.rows; ++row) {
      for (int64_t i = batch.row_begin[row]; i < batch.row_begin[row + 1];
           ++i) {
        x[row * batch.features + batch.column[i]] = batch.value[i];
      }
    }
  }
  tensors->push_back({"y" + suffix, {batch.rows}});
  values->insert(values->end(), rows.targets().begin(), rows.targets().end());
}

// Each argument is [NAME=]FILE. Nothing is printed unless the query succeeds.
absl::Status PrintQueryResult(const std::string& sql_file,
                              const std::vector<std::string>& arguments) {
  PARLEY_ASSIGN_OR_RETURN(const std::string sql, ReadSqlFile(sql_file));
  const SqlText text(sql);
  std::vector<SqlTable> tables;
  for (const std::string& argument : arguments) {
    std::string name = argument.substr(0, argument.find('='));
    const bool named = name != argument && IsDatasetName(name);
    PARLEY_ASSIGN_OR_RETURN(
        CsvOptions csv,
        ReadCsvArgument(argument.substr(named ? name.size() + 1 : 0), ""));
    const std::string file = std::filesystem::path(csv.path).filename();
    if (!named) name = csv.table;
    if (name.empty()) name = file.substr(0, file.find('.'));
    if (text.Reads(name)) tables.push_back({name, std::move(csv)});
  }
  std::string result;
  PARLEY_ASSIGN_OR_RETURN(
      const int64_t rows,
      RunDuckDbQuery(sql, tables, {}, [&result](absl::string_view bytes) {
        absl::StrAppend(&result, bytes);
        return absl::OkStatus();
      }));
  // They have been logged, and a saved file must not pass them on to analysts.
  while (absl::StrContains(result.substr(0, kNoteLine.size() + 1), kNoteLine))
    result.erase(0, result.find('\n') + 1);
  absl::FPrintF(stderr, "the result has %d rows\n", rows);
  return WriteFully(STDOUT_FILENO, "the output", result);
}

absl::Status WriteRows(const std::string& data, const std::string& run,
                       const std::string& out) {
  PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig config, LoadWithSplit(run));
  PARLEY_ASSIGN_OR_RETURN(const PartData<double> rows,
                          LoadOwn<double>(data, config));
  for (const Warning& warning : OwnDataWarnings(data, config))
    LogWarning(warning.text);
  PARLEY_RETURN_IF_ERROR(
      CheckDenseRoom(rows.train.rows() + rows.held_out.rows(),
                     rows.train.features(), 2 * sizeof(double)));
  std::vector<TensorSpec> tensors;
  std::vector<double> values;
  AddRows("", rows.train, &tensors, &values);
  AddRows("_held_out", rows.held_out, &tensors, &values);
  PARLEY_ASSIGN_OR_RETURN(
      const ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat64, std::move(tensors)));
  ParameterVector all(DType::kFloat64, spec.elements());
  std::copy(values.begin(), values.end(), all.As<double>().begin());
  return SaveParameters(out, spec, all);
}

}  // namespace

int DataCommand(int argc, const char* const* argv) {
  std::string duckdb, target, told, rows, out;
  Flags flags(
      {"parley data", "FILE...",
       "Summarizes tables: the detected format, and each column's type,\n"
       "range and missing values. With --target, also prints a run file that\n"
       "trains on them.\n",
       "FILE may also be a data source as for parley-client --data, such as\n"
       "csv:mine.csv,target=outcome,separator=semicolon. With several files,\n"
       "the run file expects one client per file.\n"
       "\n"
       "FILE may also be a folder of JPEG or PNG pictures with one subfolder "
       "per\n"
       "class. The command then checks every picture, counts them by class "
       "and\n"
       "prints a run file. images:FOLDER,skip_damaged=yes leaves out damaged "
       "ones.\n"
       "\n"
       "Examples:\n"
       "  $ parley data mine.csv\n"
       "  $ parley data mine.csv --target outcome > mine.textproto\n"
       "  $ parley run mine.textproto\n"
       "  $ parley data --duckdb join.sql person.csv visit.dta > joined.csv\n",
       1, 1000});
  flags.Add("target", &target, "COLUMN",
            "Column that the model should predict.");
  flags.Add("duckdb", &duckdb, "FILE",
            "Run the SELECT in this file as a site would, and print\n"
            "its result as CSV. Each table has the name of its file,\n"
            "or is given as NAME=FILE.");
  flags.Add("told", &told, "RUN",
            "Print only the column names and statistics that a client\n"
            "with this data would send to the coordinator before the\n"
            "first round. RUN is the run file.");
  flags.Add("rows", &rows, "RUN",
            "Write the preprocessed data, as the model receives it, to\n"
            "--out. RUN is the run.textproto in the folder of a run\n"
            "that has started.");
  flags.Add("out", &out, "FILE",
            "Output file for --rows (.npz or .safetensors), with the\n"
            "tensors x, y, x_held_out and y_held_out.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (!duckdb.empty()) {
    if (!(target + told + rows + out).empty()) {
      return flags.UsageError(absl::InvalidArgumentError(
          "--duckdb cannot be combined with other flags"));
    }
    const absl::Status printed = PrintQueryResult(duckdb, flags.arguments());
    return printed.ok() ? kExitOk : Complain(printed);
  }
  if (rows.empty() != out.empty() || (!told.empty() && !rows.empty())) {
    return flags.UsageError(
        absl::InvalidArgumentError("--rows and --out must be used together, "
                                   "and cannot be combined with --told"));
  }
  if (!told.empty() || !rows.empty()) {
    if (flags.arguments().size() > 1) {
      return flags.UsageError(absl::InvalidArgumentError(
          "--told and --rows cannot be used with more than one FILE"));
    }
    const std::string& data = flags.arguments()[0];
    if (absl::Status status = CheckOwnData(data); !status.ok()) {
      return flags.UsageError(status);
    }
    if (!told.empty()) return PrintSurveySummary(data, told);
    const absl::Status written = WriteRows(data, rows, out);
    return written.ok() ? kExitOk : Complain(written);
  }
  for (const std::string& file : flags.arguments()) {
    const std::optional<ImageFolderOptions> folder = PicturesOf(file);
    if (!folder) continue;
    if (flags.arguments().size() > 1 || !target.empty()) {
      return flags.UsageError(absl::InvalidArgumentError(
          absl::StrCat(file,
                       ": a folder of pictures cannot be combined with "
                       "--target or another FILE")));
    }
    const absl::StatusOr<std::string> summary = SummarizePictures(*folder);
    if (!summary.ok()) return Complain(summary.status());
    absl::PrintF("%s", *summary);
    return kExitOk;
  }
  std::vector<DataProfile> profiles;
  for (const std::string& file : flags.arguments()) {
    absl::StatusOr<CsvOptions> source = SourceOf(file, target);
    if (!source.ok()) return Complain(source.status(), kExitUsage);
    absl::StatusOr<DataProfile> profile = ProfileCsv(*std::move(source));
    if (!profile.ok()) return Complain(profile.status());
    absl::PrintF("%s%s", profiles.empty() ? "" : "\n", TableOf(*profile));
    profiles.push_back(*std::move(profile));
  }
  absl::PrintF("%s", WarningsOf(profiles));
  for (const DataProfile& profile : profiles) {
    if (profile.source.target.empty()) return kExitOk;
  }
  const absl::StatusOr<std::string> run = RunFileFor(std::move(profiles));
  if (!run.ok()) return Complain(run.status());
  absl::PrintF("%s", *run);
  return kExitOk;
}

}  // namespace parley
