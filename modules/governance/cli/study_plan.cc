// `parley study plan`: drafts a study's plan from runs.
#include "modules/governance/rules/study_plan.h"

#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/config/overrides.h"
#include "common/config/survey_needs.h"
#include "common/config/text_format.h"
#include "common/report/description_file.h"
#include "common/setup/load.h"
#include "modules/governance/cli/commands.h"
#include "modules/tables/report/provenance_file.h"
#include "modules/tables/sources/sql_text.h"
#include "server/store/run_store.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

// A run's folder also says which columns and outcome its sites have supplied.
absl::StatusOr<v1::RunConfig> ReadTriedRun(const std::string& path) {
  std::error_code ignored;
  const bool is_folder = std::filesystem::is_directory(path, ignored);
  PARLEY_ASSIGN_OR_RETURN(
      const WrittenRun run,
      ReadWrittenRun(is_folder ? path + "/" + kRunFile : path));
  v1::RunConfig config = run.written;
  config.set_name(path);
  ApplyPlan(config);
  FillDefaults(&config);
  v1::Data& data = *config.mutable_data();
  // The sites' own data takes the place of the made-up files.
  if (data.outcome().empty()) data.set_outcome(data.train().csv().target());
  data.clear_train();
  data.clear_partition();
  if (!is_folder) return config;
  PARLEY_ASSIGN_OR_RETURN(const v1::Provenance source, ReadProvenance(path));
  if (data.outcome().empty()) data.set_outcome(source.outcome());
  const absl::StatusOr<Json> table = ReadDescription(path);
  if (!table.ok()) return config;
  if (const Json* const target = table->Find("target");
      target != nullptr && target->AsString() != nullptr)
    data.set_outcome(*target->AsString());
  const Json* const variables = table->Find("variables");
  if (variables == nullptr || !ListedColumns(data).empty()) return config;
  for (const Json& variable : variables->items()) {
    const Json* const name = variable.Find("name");
    if (name != nullptr && name->AsString() != nullptr)
      data.add_columns(*name->AsString());
  }
  return config;
}

std::string PlanFileText(const v1::StudyPlan& plan) {
  std::string text;
  const std::pair<bool, const char*> blanks[] = {
      {plan.name().empty(), "name: \"NAME\""},
      {plan.purpose().empty(),
       "purpose: \"The question that the study answers.\""},
      {plan.analysts().empty(), "analysts: [\"ANALYST\"]"},
      {plan.sites().empty(), "sites: [\"SITE\", \"SITE\"]"},
      {plan.end_date().empty(), "end_date: \"YYYY-MM-DD\""},
      {DatasetsOf(plan).empty(),
       "datasets: [\"NAME\"]  # If the sites name their data."}};
  for (const auto& [is_blank, line] : blanks) {
    if (is_blank)
      absl::StrAppend(&text, text.empty() ? "# Fill in these fields:\n" : "",
                      "# ", line, "\n");
  }
  google::protobuf::TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  printer.SetUseShortRepeatedPrimitives(true);
  std::string fields;
  (void)printer.PrintToString(plan, &fields);
  // Each line of SQL gets a line of the file.
  fields = absl::StrReplaceAll(
      fields, {{"\\\\", "\\\\"}, {"\\'", "'"}, {"\\n", "\\n\"\n       \""}});
  return text + fields;
}

}  // namespace

int PlanCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley study plan", "RUN...",
       "Prints the narrowest plan that covers the given runs, which you have\n"
       "tried on made-up files. RUN is a run's folder or a run file. Complete\n"
       "the plan, and give it to parley fit, describe or submit as --study.\n"
       "Each site then approves it once, instead of every run.\n",
       "Examples:\n"
       "  $ parley fit \"sbp ~ age + sex\" a.csv b.csv --dir tried/sbp\n"
       "  $ parley study plan tried/* --set name=pressure > plan.textproto\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  a run cannot be read, or no plan covers it\n"
       "  2  invalid command line\n",
       1, 1000});
  std::vector<std::string> sets, queries;
  flags.Add("duckdb", &queries, "FILE",
            "Propose the SELECT in this file as a data set with the\n"
            "file's name; may be repeated.");
  flags.Add("set", &sets, "FIELD=VALUE",
            "Set a field of the plan; may be repeated.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  std::vector<v1::RunConfig> runs;
  for (const std::string& path : flags.arguments()) {
    absl::StatusOr<v1::RunConfig> run = ReadTriedRun(path);
    if (!run.ok()) return Complain(run.status());
    runs.push_back(*std::move(run));
  }
  absl::StatusOr<v1::StudyPlan> plan = DraftPlan(runs);
  if (!plan.ok()) return Complain(plan.status());
  for (const std::string& file : queries) {
    const absl::StatusOr<std::string> sql = ReadSqlFile(file);
    if (!sql.ok()) return Complain(sql.status());
    v1::PlannedQuery& query = *plan->add_query();
    query.set_name(std::filesystem::path(file).stem().string());
    query.set_duckdb(*sql);
  }
  for (const std::string& set : sets) {
    const absl::Status applied = ApplyOverride(set, &*plan).status();
    if (!applied.ok()) return flags.UsageError(applied);
  }
  absl::PrintF("%s", PlanFileText(*plan));
  return kExitOk;
}

}  // namespace parley
