#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/data/encoding.h"
#include "common/files/file_io.h"
#include "common/privacy/sum_graph.h"
#include "common/setup/load.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/saved_model.h"
#include "modules/statistics/cli/study_flag.h"
#include "modules/tables/cli/check_queries.h"
#include "tools/cli/command.h"
#include "tools/cli/queue/app_run.h"
#include "tools/cli/queue/closing_run.h"
#include "tools/cli/queue/show_run.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/coordinator_connection.h"

namespace parley {
namespace {

absl::StatusOr<v1::SubmitRequest> MakeRequest(
    const AdminTarget& queue, const std::string& path,
    std::vector<std::string> sets, const std::string& name,
    const std::vector<std::string>& tags,
    const std::vector<std::string>& run_config) {
  if (path.ends_with("pyproject.toml"))
    return absl::InvalidArgumentError(
        "name the Flower app's folder instead of its pyproject.toml");
  const bool is_app = NamesApp(path);
  if (!is_app && !run_config.empty())
    return absl::InvalidArgumentError(
        "--run-config is for a Flower app; change a run file with --set");
  const bool sums = std::ranges::any_of(
      sets, [](const std::string& set) { return set.starts_with("privacy"); });
  v1::SubmitRequest request;
  PARLEY_ASSIGN_OR_RETURN(
      const std::string bytes,
      is_app ? RunFileForApp(path, run_config, sums ? kMinSumClients : 1)
             : ReadWhole(path));
  request.set_text(DecodeMarkedText(bytes));
  if (!is_app &&
      absl::StrContains(request.text() + absl::StrJoin(sets, " "), "predict")) {
    PARLEY_ASSIGN_OR_RETURN(WrittenRun run, ReadWrittenRun(path, sets));
    PARLEY_RETURN_IF_ERROR(AttachModels(queue, run.written));
    request.set_text(PrintWritten(run));
    sets.clear();
  }
  std::error_code error;
  const std::filesystem::path here = std::filesystem::current_path(error);
  if (error) {
    return absl::ErrnoToStatus(error.value(),
                               "cannot determine the current folder");
  }
  request.set_path((here / path).lexically_normal().string());
  request.set_folder(here.string());
  for (const std::string& set : sets) request.add_sets(set);
  if (!name.empty()) request.add_sets(absl::StrCat("name=", name));
  for (const std::string& tag : tags) request.add_tags(tag);
  return request;
}

// The coordinator reports whatever else is wrong with the file.
absl::Status CheckQueries(CoordinatorConnection& coordinator,
                          const v1::SubmitRequest& request) {
  if (!absl::StrContains(request.text() + absl::StrJoin(request.sets(), " "),
                         "duckdb"))
    return absl::OkStatus();
  auto run = ReadWrittenRun(request.path(), std::vector(request.sets().begin(),
                                                        request.sets().end()));
  const auto known = coordinator.Call(&AdminClient::ListSites);
  if (!run.ok() || !known.ok()) return absl::OkStatus();
  ApplyPlan(run->written);
  return CheckPlannedQueries(run->written, *known, EventPrinter());
}

void Print(const v1::SubmitReply& reply, bool json) {
  if (json) {
    Json object = Json::Object();
    object.Set("run", reply.run())
        .Set("folder", reply.folder())
        .Set("position", int64_t{reply.position()});
    absl::PrintF("%s\n", object.ToString());
  } else {
    absl::PrintF("%s\n", reply.run());
  }
  std::fflush(stdout);
}

}  // namespace

int SubmitCommand(int argc, const char* const* argv) {
  if (AsksForChoice(argc, argv))
    return ChooseCommand("parley submit", argc, argv);
  std::string to, name, column;
  std::vector<std::string> sets, tags, run_config;
  Security security;
  bool watch = false, json = false, resume = false, secure_sum = false;
  Flags flags(
      {"parley submit", "FILE [HOST:PORT]",
       "Submits a run file to a coordinator's queue (parley-server --queue)\n"
       "and prints the name assigned to the run, NAME-N. The coordinator\n"
       "reads the data, so paths must be valid on its machine. Relative\n"
       "paths are resolved against the run file's folder.\n"
       "HOST:PORT may also be the coordinator's folder. It is not needed\n"
       "after `parley join` or with --kit.\n"
       "\n"
       "FILE may also be a Flower app that the coordinator and the sites have\n"
       "installed: the folder of a copy, or @PUBLISHER/NAME[==VERSION].\n"
       "With --target COLUMN in place of FILE, it chooses a model for the\n"
       "sites' tables; `parley submit --target COLUMN --help` has the flags.\n",
       "Examples:\n"
       "  $ parley submit mine.textproto localhost:7070 --watch\n"
       "  $ parley submit mine.textproto localhost:7070 --tag sweep \\\n"
       "  >   --set local.step_size.initial=0.1\n"
       "  $ parley submit ./app --run-config 'lr=0.1' --secure-sum\n"
       "\n"
       "Exit codes:\n"
       "  0  the run was queued; with --watch, it finished\n"
       "  1  the submission failed; with --watch, the run failed\n"
       "  2  invalid command line or run file\n"
       "  3  with --watch, the run was stopped\n",
       1, 2});
  StudyFlag study;
  study.AddTo(flags);
  flags.Add("set", &sets, "FIELD=VALUE",
            "Override a field of the run file; may be repeated.");
  flags.Add("run-config", &run_config, "KEY=VALUE",
            "Override a Flower app's run config, as for `flwr run`.");
  flags.Add("secure-sum", &secure_sum, "",
            "Show the coordinator only sums over the sites. Same as\n"
            "--set privacy.secure_sum={}.");
  flags.Add("name", &name, "NAME",
            "Name of the run; a sequence number is appended, as in\n"
            "NAME-1. Same as --set name=NAME.");
  flags.Add("target", &column, "COLUMN",
            "In place of FILE: choose and train a model for this column.");
  flags.Add("tag", &tags, "TAG",
            "Add a tag to the run, for parley ls --tag; may be\n"
            "repeated.");
  flags.Add("resume", &resume, "",
            "Take FILE as the name of a stopped or failed training run, and\n"
            "queue that run again. It continues from its checkpoints.");
  flags.Add("watch", &watch, "", "Show the run's progress until it ends.");
  flags.Add("json", &json, "",
            "Print the run's name, folder and queue position as JSON.\n"
            "With --watch, also print one line per status change.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (!column.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--target replaces the run file; with a file, use --set data.outcome"));
  }
  if (secure_sum) sets.emplace(sets.begin(), "privacy.secure_sum={}");
  if (const absl::Status s = study.Apply(flags, sets); !s.ok()) {
    return Complain(s, kExitUsage);
  }
  if (flags.arguments().size() == 2) to = flags.arguments()[1];
  const auto target = TargetOrKit(to, security);
  if (!target.ok()) return flags.UsageError(target.status());
  if (target->name.empty()) {
    return flags.UsageError(
        absl::InvalidArgumentError("missing argument: HOST:PORT"));
  }
  if (resume &&
      !(sets.empty() && name.empty() && tags.empty() && run_config.empty())) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--resume continues a run as it was submitted, without --set, --name, "
        "--tag, --study, --run-config or --secure-sum"));
  }
  absl::StatusOr<v1::SubmitRequest> request = v1::SubmitRequest();
  if (resume) {
    request->set_resume(flags.arguments()[0]);
  } else {
    request = MakeRequest(*target, flags.arguments()[0], sets, name, tags,
                          run_config);
  }
  if (!request.ok()) return Complain(request.status(), kExitUsage);
  CoordinatorConnection coordinator(*target);
  if (const absl::Status checked = CheckQueries(coordinator, *request);
      !checked.ok())
    return Complain(checked, kExitUsage);
  const auto reply = RetryWhileClosing(
      [&] { return coordinator.Call(&AdminClient::Submit, *request); });
  if (!reply.ok()) {
    return Complain(reply.status(), absl::IsInvalidArgument(reply.status())
                                        ? kExitUsage
                                        : kExitFailed);
  }
  Print(*reply, json);
  if (!watch) return kExitOk;
  return ShowRun(coordinator, reply->run(), json);
}

}  // namespace parley
