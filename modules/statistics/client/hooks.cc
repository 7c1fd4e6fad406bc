// Lets a site answer the questions of statistics, and store their results.
#include "client/session/hooks.h"

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "common/base/status_macros.h"
#include "common/report/csv_writer.h"
#include "common/report/description_file.h"
#include "modules/statistics/client/fit.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/data/validate_data.h"
#include "modules/statistics/report/description_text.h"
#include "modules/statistics/report/fit_report.h"
#include "modules/statistics/rules/workloads.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// `series` names the secure sums that must have the same rows, or is empty.
template <typename Question, typename Answer>
auto AnswerFromTable(Question question, const char* series, Answer answer) {
  return [question = std::move(question), series, answer](
             const v1::RunConfig& config, const SessionDriverOptions& options,
             DeclaredTable& run) -> absl::StatusOr<TaskOutput> {
    if (options.table == nullptr) {
      return absl::FailedPreconditionError(
          "the run uses describe, which needs a client that reads a CSV file");
    }
    PARLEY_ASSIGN_OR_RETURN(const std::string spec, options.table(config));
    PARLEY_ASSIGN_OR_RETURN(const SiteTable* const table,
                            TableOfRun(spec, config, run));
    TaskOutput output;
    PARLEY_ASSIGN_OR_RETURN(output.answer,
                            answer(*table, config, run, question));
    if (config.privacy().has_secure_sum()) {
      output.series = series;
      output.rows_hash = **run.Cached<uint64_t>(
          "hash", [table] { return HashOfTable(*table); });
    }
    return output;
  };
}

std::optional<SiteQuestion> ReadDescribeQuestion(
    const v1::SurveyQuestion& asked) {
  if (!asked.has_describe()) return std::nullopt;
  const v1::DescribeQuestion::Step step = asked.describe().step();
  // These only plan the table.
  const bool plans = step == v1::DescribeQuestion::KINDS ||
                     step == v1::DescribeQuestion::LEVELS ||
                     step == v1::DescribeQuestion::SIZE;
  return SiteQuestion{step != v1::DescribeQuestion::NAMES,
                      AnswerFromTable(asked.describe(),
                                      plans ? "" : "description", DescribeOwn)};
}

std::optional<SiteQuestion> ReadValidationQuestion(
    const v1::SurveyQuestion& asked) {
  v1::ValidationQuestion question;
  if (!asked.has_validation() || !question.ParseFromString(asked.validation()))
    return std::nullopt;
  return SiteQuestion{question.step() != 0,
                      AnswerFromTable(question, "validation", ValidateOwn)};
}

absl::Status AddResultFiles(const std::string& page,
                            std::map<std::string, std::string>& files) {
  if (const auto fit = FitInReport(page); fit.ok()) {
    const FitSummary summary = SummarizeFit(*fit, kUsualLevel);
    files[".fit.txt"] = FitSummaryText(summary);
    files[".fit.csv"] = CsvOfRecords(summary.records);
  } else if (!absl::IsNotFound(fit.status())) {
    return fit.status();
  }
  const absl::StatusOr<Json> table = DescriptionInReport(page);
  if (absl::IsNotFound(table.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(table.status());
  const std::string kind =
      table->Find("validation") == nullptr ? ".table1" : ".validation";
  PARLEY_ASSIGN_OR_RETURN(files[kind + ".txt"], DescriptionText(*table));
  PARLEY_ASSIGN_OR_RETURN(files[kind + ".csv"],
                          DescriptionCsv(*table, /*curves=*/false));
  if (table->Find("survival") != nullptr) {
    PARLEY_ASSIGN_OR_RETURN(files[".survival.csv"],
                            DescriptionCsv(*table, /*curves=*/true));
  }
  return absl::OkStatus();
}

}  // namespace

void StatisticsModule::AddTo(SessionHooks& hooks) {
  hooks.workloads[kFitSetting] = {.sum_settings = FitSumSettings};
  hooks.workloads[kDescriptionSetting] = {.work =
                                              "only a description of the data"};
  hooks.workloads[kValidationSetting] = {
      .read_question = ReadValidationQuestion,
      .work = "only a validation of predictions"};
  hooks.read_description_question = ReadDescribeQuestion;
  hooks.result_kinds.insert(hooks.result_kinds.end(),
                            {{".fit.txt"},
                             {".fit.csv", "the fit (CSV)"},
                             {".table1.txt"},
                             {".table1.csv", "Table 1 (CSV)"},
                             {".survival.csv", "the survival table (CSV)"},
                             {".validation.txt"},
                             {".validation.csv", "the validation (CSV)"}});
  hooks.add_result_files = AddResultFiles;
}

}  // namespace parley
