#include <cstdio>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/report/description_file.h"
#include "common/report/run_status.h"
#include "common/setup/describe_data.h"
#include "common/setup/load.h"
#include "common/statistics/describer.h"
#include "server/store/run_store.h"
#include "tools/cli/admin_target.h"
#include "tools/cli/command.h"
#include "tools/cli/description_text.h"
#include "tools/cli/progress.h"
#include "tools/cli/run_files.h"

namespace parley {
namespace {

// The flags that say what to describe, as opposed to how to print it.
struct DescribeFlags {
  std::optional<int64_t> min_rows, clients;
  std::vector<std::string> columns, categorical, sets;
  std::string time, times, by;
  bool secure_sum = false;

  bool any() const {
    return min_rows || clients || secure_sum || !(time + times + by).empty() ||
           columns.size() + categorical.size() + sets.size() > 0;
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
  if (flags.secure_sum) config.mutable_privacy()->mutable_secure_sum();
  const int64_t clients = flags.clients.value_or(flags.secure_sum ? 3 : 1);
  if (clients < 1 || clients > 1'000'000) {
    return absl::InvalidArgumentError("--clients must be from 1 to 1000000");
  }
  config.mutable_cohort()->set_min(static_cast<int32_t>(clients));
  if ((flags.time + flags.times + flags.by).empty()) return config;
  if (flags.time.empty() || flags.times.empty()) {
    return absl::InvalidArgumentError(
        "survival curves need both --time COLUMN and --times T1,T2,...");
  }
  describe.mutable_survival()->set_time(flags.time);
  describe.mutable_survival()->set_by(flags.by);
  for (const absl::string_view text : absl::StrSplit(flags.times, ',')) {
    double time = 0;
    if (!absl::SimpleAtod(text, &time)) {
      return absl::InvalidArgumentError(
          absl::StrCat("--times must be numbers with commas between them, got ",
                       flags.times));
    }
    describe.mutable_survival()->add_times(time);
  }
  return config;
}

absl::StatusOr<Json> DescribeCsvFiles(const std::vector<std::string>& files,
                                      const std::string& target,
                                      const v1::RunConfig& config) {
  std::map<std::string, int> uses;  // Of each name without folder and ending.
  const auto path_of = [](absl::string_view file) {
    if (absl::ConsumePrefix(&file, "csv:"))
      file = file.substr(0, file.find(','));
    return std::filesystem::path(std::string(file));
  };
  for (const std::string& file : files) ++uses[path_of(file).stem()];
  std::map<std::string, SiteTable> tables;
  for (const std::string& file : files) {
    const std::filesystem::path path = path_of(file);
    const std::string site = uses[path.stem()] == 1 ? path.stem() : path;
    if (tables.contains(site)) {
      return absl::InvalidArgumentError(
          absl::StrCat(path.string(), " is named twice"));
    }
    std::string spec = absl::StartsWith(file, "csv:") ? file : "csv:" + file;
    if (!absl::StrContains(spec, ",target=")) {
      absl::StrAppend(&spec, ",target=", target);
    }
    PARLEY_ASSIGN_OR_RETURN(tables[site], ReadOwnTable(spec, config));
  }
  return DescribeTables(DescriptionOptionsOf(config), tables);
}

// A coordinator serves the description as a part of the run's report.
absl::StatusOr<Json> FetchDescription(const std::string& target,
                                      const Security& security,
                                      const std::string& run) {
  PARLEY_ASSIGN_OR_RETURN(const std::string page,
                          FetchReportPage(target, security, run));
  return DescriptionInReport(page);
}

// Submits the run and waits for its end. Progress goes to standard error.
absl::StatusOr<v1::RunStatus> SubmitDescription(
    const std::string& target, const Security& security,
    const v1::RunConfig& config, const std::vector<std::string>& sets) {
  std::string run;
  PARLEY_ASSIGN_OR_RETURN(const auto client, ConnectTo(target, security, &run));
  v1::SubmitRequest request;
  request.set_text(PrintRun(config));
  request.set_path("/describe");
  request.set_folder("/");
  request.mutable_sets()->Assign(sets.begin(), sets.end());
  PARLEY_ASSIGN_OR_RETURN(const v1::SubmitReply reply, client->Submit(request));
  ProgressPrinter printer(stderr);
  printer.Say(absl::StrCat("submitted run ", reply.run()));
  v1::RunStatus last;
  PARLEY_RETURN_IF_ERROR(client->Watch(reply.run(), [&](const auto& status) {
    last = status;
    printer.Update(status);
    return !HasEnded(status.state());
  }));
  if (HasEnded(last.state())) return last;
  return absl::UnavailableError(
      "the coordinator disconnected before the run ended; check that it is "
      "still running");
}

int PrintDescription(const absl::StatusOr<Json>& description, bool json,
                     bool csv, bool curves) {
  if (!description.ok()) return Complain(description.status());
  const absl::StatusOr<std::string> text =
      json  ? description->ToString() + "\n"
      : csv ? DescriptionCsv(*description, curves)
            : DescriptionText(*description);
  if (!text.ok()) return Complain(text.status());
  absl::PrintF("%s", *text);
  std::fflush(stdout);
  if (csv) absl::FPrintF(stderr, "%s", DescriptionNotes(*description, curves));
  return kExitOk;
}

}  // namespace

int DescribeCommand(int argc, const char* const* argv) {
  DescribeFlags what;
  std::string target, run;
  Security security;
  bool json = false, csv = false, curves = false;
  Flags flags(
      {"parley describe", "RUN | HOST:PORT | FILE... --target COLUMN",
       "Prints \"Table 1\" of the sites' CSV data, overall, by outcome and by\n"
       "site: rows, missing values, means, quartiles and categories, without\n"
       "the small cells. It can add Kaplan-Meier curves and a log-rank test.\n"
       "RUN is the folder of a run whose run file has `describe`. Given the\n"
       "address or folder of a queue (parley-server --queue), it asks the\n"
       "connected sites. Given CSV files, it describes each as one site.\n",
       "Examples:\n"
       "  $ parley describe north.csv south.csv --target disease\n"
       "  $ parley describe localhost:7070 --clients 4 --csv > table1.csv\n"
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
            "Print Table 1 as CSV; notes go to standard error.");
  flags.Add("curves", &curves, "",
            "With --csv, print the survival table instead.");
  flags.Add("json", &json, "", "Print description.json.");
  flags.Add("run", &run, "NAME",
            "Print the description of this run of the coordinator,\n"
            "instead of asking the sites.");
  flags.Section("New descriptions");
  flags.Add("target", &target, "COLUMN",
            "The outcome in the CSV files. A file may also be given\n"
            "as for parley-client: csv:FILE,target=y,ignore=id.");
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
            "The times at which to estimate survival.");
  flags.Add("by", &what.by, "COLUMN",
            "Compare the survival of this column's groups.");
  flags.Add("clients", &what.clients, "N",
            "Wait for at least N sites. Default: 1, or 3 with\n"
            "--secure-sum.");
  flags.Add("secure-sum", &what.secure_sum, "",
            "Let the coordinator see only the sites' sums. There is\n"
            "then no table by site.");
  flags.Add("set", &what.sets, "FIELD=VALUE",
            "Set a field of the run file; may be repeated.");
  flags.Section("TLS");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto misuse = [&flags](absl::string_view text) {
    return flags.UsageError(absl::InvalidArgumentError(text));
  };
  if (json && csv) return misuse("--json and --csv cannot be used together");
  if (curves && !csv) return misuse("--curves needs --csv");
  const auto print = [&](const absl::StatusOr<Json>& description) {
    return PrintDescription(description, json, csv, curves);
  };
  const absl::StatusOr<v1::RunConfig> written = DescribingRun(what);
  if (!written.ok()) return flags.UsageError(written.status());

  const std::vector<std::string>& arguments = flags.arguments();
  const auto found = TargetArgument(
      flags, security, "RUN | HOST:PORT | FILE... --target COLUMN");
  if (!found.ok()) return flags.UsageError(found.status());
  const std::string& first = *found;
  std::error_code ignored;
  if (!target.empty() || absl::StartsWith(first, "csv:")) {
    if (arguments.empty()) return misuse("--target needs CSV files");
    if (!run.empty() || what.clients) {
      return misuse("--run and --clients need a coordinator, not CSV files");
    }
    v1::RunConfig local = *written;
    local.mutable_cohort()->set_min(static_cast<int32_t>(arguments.size()));
    const auto config = LoadRunText(PrintRun(local), "describe", what.sets);
    if (!config.ok()) return Complain(config.status(), kExitUsage);
    return print(DescribeCsvFiles(arguments, target, *config));
  }
  if (arguments.size() > 1 ||
      std::filesystem::is_regular_file(first, ignored)) {
    return misuse("CSV files need --target COLUMN");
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
                      : FetchDescription(first, security, run));
  }
  const auto last = SubmitDescription(first, security, *written, what.sets);
  if (!last.ok()) {
    return Complain(last.status(), absl::IsInvalidArgument(last.status())
                                       ? kExitUsage
                                       : kExitFailed);
  }
  if (last->state() != v1::FINISHED) {
    return Complain(absl::AbortedError(FormatEnd(*last)),
                    last->state() == v1::STOPPED ? kExitStopped : kExitFailed);
  }
  return print(FetchDescription(first, security, last->run()));
}

}  // namespace parley
