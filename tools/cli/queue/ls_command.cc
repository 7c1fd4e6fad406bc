#include <algorithm>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/flags.h"
#include "common/base/visible_text.h"
#include "common/report/run_status.h"
#include "server/host/queue_folder.h"
#include "tools/cli/command.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/consortium_folder.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/progress.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

using Row = std::vector<std::string>;  // as long as all others

std::string TextOf(std::optional<double> loss) {
  return loss.has_value() ? absl::StrFormat("%.4f", *loss) : "-";
}

std::string DateCell(absl::Time time) {
  if (time <= absl::UnixEpoch()) return "-";
  return absl::FormatTime("%Y-%m-%d %H:%M", time, absl::LocalTimeZone());
}

Row RowOf(const RunSummary& run) {
  return {run.folder,
          run.state,
          absl::StrCat(run.rounds, "/", run.planned),
          run.loss ? FormatLoss(*run.loss, run.measures) : "-",
          run.accuracy ? FormatAccuracy(*run.accuracy, run.measures) : "-",
          DateCell(run.started),
          FormatSize(run.size)};
}

// Inserts a column after ACCURACY if any run has privacy.dp. `epsilons` has one
// entry for each row but the header.
void AddEpsilons(const std::vector<std::optional<double>>& epsilons,
                 std::vector<Row>& rows) {
  if (std::ranges::none_of(epsilons, &std::optional<double>::has_value)) return;
  const auto at = std::ranges::find(rows[0], "ACCURACY") - rows[0].begin() + 1;
  for (size_t i = 0; i < rows.size(); ++i) {
    rows[i].insert(rows[i].begin() + at,
                   i == 0 ? "EPSILON" : TextOf(epsilons[i - 1]));
  }
}

// The first row is the header. `where` completes "no runs ".
void PrintRuns(std::vector<Row> rows, const std::string& where) {
  if (rows.size() == 1) {
    absl::PrintF("no runs %s\n", where);
    return;
  }
  for (Row& row : rows) {
    for (std::string& cell : row) cell = VisibleText(cell);
  }
  absl::PrintF("%s", FormatTable(rows));
}

template <typename Tags>
bool HasTags(const Tags& has, const std::vector<std::string>& wanted) {
  return std::all_of(wanted.begin(), wanted.end(), [&has](const auto& tag) {
    return std::find(has.begin(), has.end(), tag) != has.end();
  });
}

// The flags add the columns of the submitter, and of the study and question.
Row RowOf(const v1::RunStatus& run, bool submitters, bool studies) {
  Row row = {run.run(),
             absl::AsciiStrToLower(v1::RunState_Name(run.state())),
             absl::StrCat(CommittedRounds(run), "/", run.rounds()),
             run.has_loss() ? FormatLoss(run.loss(), MeasuresOf(run)) : "-",
             run.has_accuracy()
                 ? FormatAccuracy(run.accuracy(), MeasuresOf(run))
                 : "-",
             absl::StrJoin(run.tags(), ","),
             DateCell(absl::FromUnixSeconds(run.submit_time())),
             DateCell(absl::FromUnixSeconds(run.end_time()))};
  if (submitters) {
    row.push_back(run.submitted_by().empty() ? "-" : run.submitted_by());
  }
  if (studies) {
    const v1::RunStudy& study = run.study();
    const std::string where =
        study.where().empty() ? "" : ", where " + study.where();
    row.push_back(run.has_study() ? study.name() : "-");
    row.push_back(run.has_study() ? study.question() + where : "-");
  }
  row.push_back(run.detail());
  return row;
}

// What a coordinator has, whatever its address is.
int ListCoordinator(const AdminTarget& target,
                    const std::vector<std::string>& tags, bool json) {
  const auto runs = CoordinatorConnection(target).Call(&AdminClient::ListRuns);
  if (!runs.ok()) return Complain(runs.status());
  const bool submitters = std::any_of(
      runs->begin(), runs->end(),
      [](const v1::RunStatus& run) { return !run.submitted_by().empty(); });
  Row head = {"RUN",      "STATE", "ROUNDS",    "LOSS",
              "ACCURACY", "TAGS",  "SUBMITTED", "ENDED"};
  if (submitters) head.push_back("BY");
  const bool studies = std::ranges::any_of(*runs, &v1::RunStatus::has_study);
  if (studies) head.insert(head.end(), {"STUDY", "QUESTION"});
  head.push_back("DETAIL");
  std::vector<Row> rows = {std::move(head)};
  std::vector<std::optional<double>> epsilons;
  for (const v1::RunStatus& status : *runs) {
    if (!HasTags(status.tags(), tags)) continue;
    if (json) absl::PrintF("%s\n", StatusLine(status));
    rows.push_back(RowOf(status, submitters, studies));
    epsilons.push_back(status.has_epsilon() ? std::optional(status.epsilon())
                                            : std::nullopt);
  }
  AddEpsilons(epsilons, rows);
  if (!json) PrintRuns(std::move(rows), "at " + target.current());
  return kExitOk;
}

// Returns what each run waits for, by name, if a queue is running in `folder`
// and we may ask it. The runs' files do not say this.
std::map<std::string, std::string> QueueDetails(const std::string& folder) {
  std::map<std::string, std::string> details;
  const auto queue = LocateCoordinator(folder);
  if (!queue.ok() || queue->socket_folder.empty()) return details;
  const auto runs =
      CoordinatorConnection({folder}).Call(&AdminClient::ListRuns);
  if (!runs.ok()) return details;
  for (const v1::RunStatus& run : *runs) details[run.run()] = run.detail();
  return details;
}

int ListFolder(const std::string& parent, bool given,
               const std::vector<std::string>& tags, bool json) {
  auto runs = ListRuns(parent);
  // Without a word about where, no folder just means no runs yet.
  if (!given && absl::IsNotFound(runs.status())) runs.emplace();
  if (!runs.ok()) return Complain(runs.status());
  for (RunSummary& run : *runs) {
    // Its queue is running, and is about to start or resume it.
    if (run.state == "interrupted" && LocateCoordinator(run.folder).ok()) {
      run.state = "queued";
    }
  }
  std::vector<Row> rows = {
      {"RUN", "STATE", "ROUNDS", "LOSS", "ACCURACY", "STARTED", "SIZE"}};
  std::map<std::string, std::string> details;
  if (!json && std::ranges::count(*runs, "running", &RunSummary::state) > 0) {
    details = QueueDetails(parent);
  }
  const bool has_details =
      !details.empty() ||
      std::ranges::count(*runs, "damaged", &RunSummary::state) > 0;
  std::map<std::string, std::string> submitters;  // by folder
  for (const RunSummary& run : *runs) {
    std::string name = ReadSubmitter(run.folder);
    if (!name.empty()) submitters[run.folder] = std::move(name);
  }
  if (!submitters.empty()) rows[0].push_back("BY");
  if (has_details) rows[0].push_back("DETAIL");
  std::vector<std::optional<double>> epsilons;
  for (const RunSummary& run : *runs) {
    if (!HasTags(run.tags, tags)) continue;
    const auto by = submitters.find(run.folder);
    Json line = ToJson(run);
    if (by != submitters.end()) line.Set("submitted_by", by->second);
    if (json) absl::PrintF("%s\n", line.ToString());
    rows.push_back(RowOf(run));
    if (!submitters.empty()) {
      rows.back().push_back(by == submitters.end() ? "-" : by->second);
    }
    if (has_details)
      rows.back().push_back(run.state == "damaged"
                                ? run.reason.substr(0, run.reason.find('\n'))
                                : details[run.run]);
    epsilons.push_back(run.epsilon);
  }
  AddEpsilons(epsilons, rows);
  if (!json) PrintRuns(std::move(rows), "in " + parent);
  return kExitOk;
}

}  // namespace

int LsCommand(int argc, const char* const* argv) {
  Security security;
  std::vector<std::string> tags;
  bool json = false;
  Flags flags(
      {"parley ls", "[FOLDER|HOST:PORT]",
       absl::StrCat("Lists the runs in FOLDER (default: ./", kRunsFolder,
                    "), oldest first.\n"
                    "With HOST:PORT or --kit, lists a coordinator's queued, "
                    "active and\n"
                    "ended runs in order of submission.\n"),
       "A run is queued, running, finished, stopped, failed, interrupted (its\n"
       "coordinator exited before it ended) or damaged (its files cannot be\n"
       "read). On a coordinator, it may also be waiting for clients.\n"
       "\n"
       "Examples:\n"
       "  $ parley ls\n"
       "  $ parley ls localhost:7070 --tag sweep --json\n"
       "\n"
       "Exit codes:\n"
       "  0  success, even if there are no runs\n"
       "  1  cannot read the folder or reach the coordinator\n",
       0, 1});
  flags.Add("tag", &tags, "TAG",
            "List only runs with this tag. If repeated, runs must have\n"
            "all the tags.");
  flags.Add("json", &json, "", "Print one line of JSON per run.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto named = TargetOrKit(
      flags.arguments().empty() ? "" : flags.arguments()[0], security);
  if (!named.ok()) return flags.UsageError(named.status());
  const bool given = !named->name.empty();
  const std::string target = given ? named->name : kRunsFolder;
  std::error_code error;
  if (!std::filesystem::is_directory(target, error) &&
      absl::StrContains(target, ':')) {
    return ListCoordinator(*named, tags, json);
  }
  return ListFolder(
      IsPresent(target + kServeSettings) ? target + kServeQueue : target, given,
      tags, json);
}

}  // namespace parley
