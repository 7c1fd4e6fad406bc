#include <cstdio>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/config/overrides.h"
#include "common/config/run_text.h"
#include "common/report/description_file.h"
#include "common/setup/load.h"
#include "modules/statistics/cli/ask_sites.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/description_output.h"
#include "modules/statistics/cli/file_sites.h"
#include "modules/statistics/cli/plan_advice.h"
#include "modules/statistics/cli/question_flags.h"
#include "modules/statistics/cli/saved_model.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/description/describer.h"
#include "modules/tables/cli/csv_argument.h"
#include "modules/tables/rules/formula_rules.h"
#include "modules/tables/sources/table_file.h"
#include "modules/tables/survey/table_warnings.h"
#include "server/store/run_store.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

constexpr char kArguments[] = "RUN | HOST:PORT | FILE...";

// The flags that say what to describe, as opposed to how to print it.
struct DescribeFlags {
  std::optional<int64_t> min_rows, clients;
  std::vector<std::string> columns, categorical, sets, sites;
  std::string target, time, times, by, table_by, weights, folder;
  QuestionFlags question;
  bool secure_sum = false, by_site = false, correlations = false;

  bool any() const {
    return min_rows || clients || secure_sum || by_site || correlations ||
           question.any() ||
           !(target + time + times + by + table_by + weights + folder)
                .empty() ||
           columns.size() + categorical.size() + sets.size() + sites.size() > 0;
  }
};

// Returns the run that only describes, before any --set.
absl::StatusOr<v1::RunConfig> DescribingRun(const DescribeFlags& flags) {
  v1::RunConfig config;
  v1::Describe& describe = *config.mutable_describe();
  if (flags.min_rows) describe.set_min_rows(*flags.min_rows);
  for (const auto& name : flags.categorical) describe.add_categorical(name);
  for (const auto& name : flags.columns)
    config.mutable_data()->add_columns(name);
  for (const auto& name : flags.sites)
    config.mutable_cohort()->add_clients(name);
  if (flags.secure_sum && flags.by_site)
    return absl::InvalidArgumentError(
        "--by-site cannot be combined with --secure-sum");
  if (flags.by_site)
    config.set_no_secure_sum("the table has a column for each site");
  if (flags.secure_sum) config.mutable_privacy()->mutable_secure_sum();
  if (flags.clients) {
    if (*flags.clients < 1 || *flags.clients > 1'000'000) {
      return absl::InvalidArgumentError(
          "--min-sites must be from 1 to 1000000");
    }
    config.mutable_cohort()->set_min(static_cast<int32_t>(*flags.clients));
  }
  describe.set_by(flags.table_by);
  describe.set_weights(flags.weights);
  describe.set_correlations(flags.correlations);
  if (flags.time.empty()) {
    if (!flags.times.empty()) {
      return absl::InvalidArgumentError("--times needs --time COLUMN");
    }
    if (flags.by.empty()) return config;
    if (!flags.table_by.empty()) {
      return absl::InvalidArgumentError(
          "--by and --table-by together need --time COLUMN");
    }
    describe.set_by(flags.by);
    return config;
  }
  describe.mutable_survival()->set_time(flags.time);
  describe.mutable_survival()->set_by(flags.by);
  if (flags.times.empty()) return config;
  PARLEY_RETURN_IF_ERROR(ReadNumberFlag(
      "--times", {flags.times}, *describe.mutable_survival()->mutable_times()));
  return config;
}

absl::StatusOr<Json> DescribeCsvFiles(const std::vector<std::string>& files,
                                      const std::string& target,
                                      const v1::RunConfig& config) {
  FileSites sites;
  // A model knows the sites by the names that they had as clients.
  if (CallsFunction(config.data(), "predict")) {
    PARLEY_ASSIGN_OR_RETURN(sites, NameFileSites(files, target));
  } else {
    PARLEY_ASSIGN_OR_RETURN(const auto named, ReadSiteFiles(files, target));
    for (const auto& [site, csv] : named) sites[site] = CsvArgumentOf(csv);
  }
  std::map<std::string, SiteTable> tables;
  for (const auto& [site, data] : sites) {
    PARLEY_ASSIGN_OR_RETURN(
        tables[site], ReadOwnTable(absl::StrCat(data, ",site=", site), config));
    tables[site].warnings =
        TableWarnings(absl::StrCat(data, ",site=", site), config, {});
  }
  return DescribeTables(DescriptionOptionsOf(config), tables);
}

}  // namespace

int DescribeCommand(int argc, const char* const* argv) {
  DescribeFlags what;
  std::string run;
  Security security;
  EventPrinter events;
  bool json = false, csv = false, curves = false;
  Flags flags(
      {"parley describe", kArguments,
       "Prints \"Table 1\" of the sites' CSV data, overall, by group and by\n"
       "site: rows, missing values, means, quartiles, categories and tests,\n"
       "without the small cells. It can add Kaplan-Meier curves, median\n"
       "survival and a log-rank test.\n"
       "RUN is the folder of a run whose run file has `describe`. Given the\n"
       "address or folder of a queue (parley-server --queue), it asks the\n"
       "connected sites. Given CSV files, it describes each as one site.\n",
       "Examples:\n"
       "  $ parley describe north.csv south.csv --target disease\n"
       "  $ parley describe localhost:7070 --by sex --csv > table1.csv\n"
       "  $ parley describe localhost:7070 --dataset icu --where \"age > 17\"\n"
       "  $ parley describe localhost:7070 --time days --times 365,730 --by "
       "arm\n"
       "  $ parley describe localhost:7070 --run describe-1\n"
       "  $ parley describe runs/heart-1 --json\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the data cannot be described, or the run has no description\n"
       "  2  invalid command line\n"
       "  3  the run was stopped\n",
       0, 1000});
  flags.Add("csv", &csv, "",
            "Print Table 1 as CSV, or else any weighted table or\n"
            "correlations; notes go to standard error.");
  flags.Add("curves", &curves, "",
            "With --csv, print the survival table instead.");
  flags.Add("json", &json, "", "Print description.json.");
  flags.Add("run", &run, "NAME",
            "Print the description of this run of the coordinator,\n"
            "instead of asking the sites.");
  flags.Section("New descriptions");
  flags.Add("target", &what.target, "COLUMN",
            "The outcome. Default: each site's own, if it has one. A\n"
            "file may be given as csv:FILE,target=y,ignore=id.");
  what.question.AddTo(flags);
  flags.Add("column", &what.columns, "COLUMN",
            "Describe this column; may be repeated. Default: all.");
  flags.Add("categorical", &what.categorical, "COLUMN",
            "Count this column's numbers as categories; may be\n"
            "repeated. Default: columns with at most 6 values.");
  flags.Add("min-rows", &what.min_rows, "N",
            "Withhold what is based on fewer rows. A site's own limit\n"
            "applies if it is higher. Default: 10.");
  flags.Add("time", &what.time, "COLUMN",
            "Add survival curves, with the times in this column. The\n"
            "target is 1 for an event and 0 for a censoring.");
  flags.Add("times", &what.times, "T1,T2,...",
            "The times at which to print survival. Default: round\n"
            "numbers up to the end of the curves.");
  flags.Add("by", &what.by, "COLUMN",
            "Compare this column's groups: their survival with --time,\n"
            "and otherwise in Table 1.");
  flags.Add("table-by", &what.table_by, "COLUMN",
            "Compare this column's groups in Table 1, also with\n"
            "--time. Default: the outcome.");
  flags.Add("weights", &what.weights, "COLUMN",
            "Add a table and curves that are weighted by this column,\n"
            "with standardized differences before and after.");
  flags.Add("correlations", &what.correlations, "",
            "Add the correlations of the numeric columns.");
  flags.Add("site", &what.sites, "NAME",
            "Use this site of the queue; may be repeated.");
  flags.Add("min-sites", &what.clients, "N",
            "Wait for at least N sites. Default: all connected sites\n"
            "that can take part.");
  flags.Add("secure-sum", &what.secure_sum, "",
            "Let the coordinator see only the sites' sums, and apply\n"
            "--min-rows to those. That is the default with three or\n"
            "more sites that have certificates.");
  flags.Add("by-site", &what.by_site, "",
            "Add a column for each site, and so use no secure sum.");
  flags.Add("set", &what.sets, "FIELD=VALUE",
            "Set a field of the run file; may be repeated.");
  flags.Add("dir", &what.folder, "DIR",
            "With files, keep the run in DIR. Its report.html draws\n"
            "the curves.");
  events.AddTo(flags);
  flags.Section("TLS");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (const absl::Status s = what.question.study.Apply(flags, what.sets);
      !s.ok()) {
    return Complain(s, kExitUsage);
  }
  const auto misuse = [&flags](absl::string_view text) {
    return flags.UsageError(absl::InvalidArgumentError(text));
  };
  if (json && csv) return misuse("--json and --csv cannot be used together");
  if (const absl::Status s = flags.CheckNotEmpty({"dir", "weights"}); !s.ok()) {
    return flags.UsageError(s);
  }
  if (curves && !csv) return misuse("--curves needs --csv");
  const auto print = [&](const absl::StatusOr<Json>& description) {
    if (description.ok()) SendCautions(*description, events);
    return PrintDescription(description, json, csv, curves);
  };
  absl::StatusOr<v1::RunConfig> written = DescribingRun(what);
  if (!written.ok()) return flags.UsageError(written.status());
  absl::Status usable = what.question.Apply(flags, *written);
  if (usable.ok())
    usable = what.question.factors.Declare(/*formula=*/"", events, *written);
  if (!usable.ok()) return flags.UsageError(usable);

  const std::vector<std::string>& arguments = flags.arguments();
  const auto found =
      TargetOrKit(arguments.empty() ? "" : arguments[0], security, events);
  if (!found.ok()) return flags.UsageError(found.status());
  const std::string& first = found->name;
  if (first.empty())
    return misuse(absl::StrCat("missing argument: ", kArguments));
  std::error_code ignored;
  const bool files = arguments.size() > 1 || HasTablePrefix(first) ||
                     absl::EndsWithIgnoreCase(first, ".csv") ||
                     IsStoredTable(first) ||
                     std::filesystem::is_fifo(first, ignored);
  // With files, --target applies to those that have no target= of their own.
  std::string own_target;
  if (files && absl::c_none_of(written->data().derive(), [&](const auto& one) {
        return one.name() == what.target;
      })) {
    own_target = what.target;
  } else if (!what.target.empty()) {
    written->mutable_data()->set_outcome(what.target);
  }
  if (!what.question.study.path.empty())
    ApplyOverride(what.sets[0], &*written).IgnoreError();
  const v1::Data own_data = written->data();
  if (const absl::Status s =
          AttachModels(files ? AdminTarget() : *found, *written);
      !s.ok())
    return ComplainOfRun(s);
  what.question.factors.AddLevelsOfModels(own_data, *written);
  if (files) {
    if (!run.empty() || what.clients || !what.question.dataset.empty() ||
        !what.question.study.path.empty() || !what.sites.empty()) {
      return misuse(
          "--study, --run, --site, --min-sites and --dataset need a "
          "coordinator, "
          "not CSV files");
    }
    if (!what.folder.empty()) {
      const auto ran =
          RunOnFiles({arguments, own_target, what.sets, what.folder, events},
                     "describe", *written);
      return ran.ok() ? print(ReadDescription(what.folder))
                      : ComplainOfRun(ran.status());
    }
    written->mutable_cohort()->set_min(static_cast<int32_t>(arguments.size()));
    const auto config = LoadRunText(PrintRun(*written), "describe", what.sets);
    if (!config.ok()) return Complain(config.status(), kExitUsage);
    return print(DescribeCsvFiles(arguments, own_target, *config));
  }
  const std::string folder = run.empty() ? first : first + "/" + run;
  const bool here =
      std::filesystem::exists(folder + "/" + kRunFile, ignored) ||
      std::filesystem::exists(folder + "/" + kDescriptionFile, ignored);
  if (here || !run.empty()) {
    if (what.any()) {
      return misuse(
          "a run's description is printed as it is: only --csv, --curves and "
          "--json apply to it");
    }
    return print(here ? ReadDescription(folder)
                      : FetchDescription({*found, run}));
  }
  if (!what.folder.empty()) {
    return misuse(
        "--dir needs files; a queue keeps its runs in its own folder");
  }
  const auto name = AskSites(*found, *written, what.sets, events);
  if (!name.ok()) return ComplainOfRun(name.status(), written->study());
  const auto result = FetchDescription({*found, *name});
  const int code = print(result);
  if (result.ok())
    WarnOfAdvice(written->study(), WarningsOfResult(*result), events);
  return code;
}

}  // namespace parley
