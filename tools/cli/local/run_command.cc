#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "common/base/flags.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/features/client_state.h"
#include "common/features/personal.h"
#include "common/features/rules/fault_rules.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/report/direction_facts.h"
#include "common/report/html_report.h"
#include "common/report/metrics_log.h"
#include "common/report/result_files.h"
#include "common/setup/hooks.h"
#include "common/setup/load.h"
#include "common/setup/sources.h"
#include "server/host/run_names.h"
#include "server/observers/best_model.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"
#include "tools/cli/command.h"
#include "tools/cli/local/flower_app.h"
#include "tools/cli/local/run_tables.h"
#include "tools/cli/local/run_to_resume.h"
#include "tools/shared/fellow.h"
#include "tools/shared/local_run.h"
#include "tools/shared/pipes.h"
#include "tools/shared/progress.h"
#include "tools/shared/run_folder.h"
#include "tools/shared/training_script.h"
#include "tools/sim/client_name.h"

namespace parley {
namespace {

constexpr int64_t kMaxClients = 10000;  // processes on one machine
constexpr int kMaxClientWords = 1000;

void PrintResult(const RunSummary& run) {
  absl::PrintF("run %s %s after %d of %d rounds%s%s\n", run.run, run.state,
               run.rounds, run.planned, run.reason.empty() ? "" : ": ",
               VisibleText(run.reason));
  const std::string quality =
      FormatQuality(run.loss, run.accuracy, run.measures);
  absl::PrintF("  result   %s%sin %s, ↑%s ↓%s\n", quality,
               quality.empty() ? "" : "  ",
               FormatSpan(absl::Seconds(run.seconds)), FormatSize(run.bytes_up),
               FormatSize(run.bytes_down));
  if (!run.chosen.empty()) {
    absl::PrintF("  chosen   %s; the result is that round's\n",
                 VisibleText(run.chosen));
  }
  if (const std::string personal = FormatPersonal(run.held_out);
      !personal.empty()) {
    absl::PrintF("  held out %s; shared model %s\n", personal,
                 FormatQuality(run.held_out.loss, run.held_out.accuracy,
                               run.held_out.measures));
  }
  if (run.epsilon) absl::PrintF("  privacy  %s\n", FormatEpsilon(run.epsilon));
  // Of diagnostics.direction_gap; a damaged file is the report's to tell.
  const auto words = ReadDirectionWords(run.folder);
  for (size_t i = 0; words.ok() && i < words->size(); ++i) {
    absl::PrintF("  %-8s %s\n", i == 0 ? "limit" : "", (*words)[i]);
  }
  for (const auto& [what, file] :
       {std::pair("report", kReportFile),
        std::pair("table 1", kDescriptionFile), std::pair("model", kModelFile),
        std::pair("best", kBestFile), std::pair("personal", kPersonalFolder),
        std::pair("metrics", kMetricsFile), std::pair("run file", kRunFile),
        std::pair("logs", "*.log")}) {
    const std::string path = absl::StrCat(run.folder, "/", file);
    if (file[0] == '*' || access(path.c_str(), F_OK) == 0) {
      absl::PrintF("  %-8s %s\n", what, path);
    }
  }
  if (!run.advice.empty()) absl::PrintF("  advice   %s\n", run.advice);
  for (const Warning& warning : run.warnings) {
    // Those about settings have been printed at the start.
    if (warning.code != kSettingWarning)
      absl::PrintF("  warning  %s\n", VisibleText(warning.text));
  }
}

// How the run in `folder` ended, once nothing runs any more.
int Report(const std::string& folder, const absl::Status& ran, bool resumed,
           bool json) {
  const auto run = ReadRunSummary(folder);
  // After a refused resumption, the folder still describes the earlier end.
  if (resumed && !ran.ok() && run.ok() && run->state == "finished")
    return Complain(ran);
  if (run.ok() && json) {
    absl::PrintF("%s\n", ToJson(*run).ToString());
  } else if (run.ok()) {
    PrintResult(*run);
  }
  if (!ran.ok()) return Complain(ran);
  if (!run.ok()) {
    const std::string log = absl::StrCat(folder, "/", kServerLog);
    return Complain(absl::InternalError(absl::StrCat(
        "the coordinator exited, but the run's results cannot be read: ",
        run.status().message(), "\n", LastLines(log, 8))));
  }
  if (run->state == "finished") return kExitOk;
  return run->state == "stopped" ? kExitStopped : kExitFailed;
}

absl::StatusOr<std::string> ChooseFolder(std::string folder,
                                         const v1::RunConfig& config,
                                         bool resume) {
  if (folder.empty()) {
    if (!resume) return MakeNextRunFolder(kRunsFolder, config.name());
    PARLEY_ASSIGN_OR_RETURN(folder,
                            LatestRunFolder(kRunsFolder, config.name()));
  }
  PARLEY_RETURN_IF_ERROR(resume ? CheckResumable(folder, config)
                                : MakeEmptyFolder(folder));
  return folder;
}

// Splits the arguments, of which `after_dashes` follow "--", into the run file
// and the client's command. With --resume, a run folder may stand for the file.
absl::Status TakeArguments(std::vector<std::string> arguments,
                           size_t after_dashes, std::string* folder,
                           LocalRun::Options* options) {
  std::string file;
  if (arguments.size() > (options->resume ? after_dashes : 0)) {
    file = arguments.front();
    arguments.erase(arguments.begin());
  }
  options->client = std::move(arguments);
  std::error_code error;
  if (options->resume && folder->empty() &&
      std::filesystem::is_directory(file, error)) {
    *folder = std::exchange(file, "");
  }
  if (file.empty()) {
    if (!options->resume || folder->empty()) {
      return absl::InvalidArgumentError(
          options->resume ? "missing argument: FILE or RUN_FOLDER"
                          : "missing argument: FILE [-- CLIENT [ARG...]]");
    }
    file = absl::StrCat(*folder, "/", kRunFile);
    if (!std::filesystem::exists(file, error)) {
      return absl::InvalidArgumentError(
          absl::StrCat("there is no run to resume in ", *folder));
    }
  }
  if (file.ends_with(".csv")) {
    return absl::InvalidArgumentError(
        absl::StrCat(file,
                     " is a table, not a run file; name the column to "
                     "predict with --target COLUMN"));
  }
  options->run_file = std::move(file);
  return absl::OkStatus();
}

// A coordinator need not have the rows that the first peer measures on, and
// would go on without that peer.
absl::Status CheckProbe(const v1::RunConfig& config) {
  if (!config.diagnostics().has_average_direction()) return absl::OkStatus();
  const v1::AverageDirection& asked = config.diagnostics().average_direction();
  const v1::Source& rows =
      asked.has_probe() ? asked.probe() : config.data().test();
  return LoadTargets(SourceOf(config, rows, "test")).status();
}

// Reads the run file and settles how many clients there are. Errors are wrong
// usage.
absl::StatusOr<v1::RunConfig> Configure(std::optional<int64_t> clients,
                                        LocalRun::Options* options) {
  PARLEY_RETURN_IF_ERROR(PrepareTrainingScript(clients, *options));
  const std::string& file = options->run_file;
  const auto load = [&] { return LoadRunFile(file, options->sets); };
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config, load());
  PARLEY_RETURN_IF_ERROR(CheckHasNoFaults(config));
  PARLEY_RETURN_IF_ERROR(CheckClientsReadNoPipe(config));
  options->parts = config.data().has_train();
  options->gossip = config.has_gossip();
  if (!options->sites.empty()) clients = std::ssize(options->sites);
  if ((options->parts || options->gossip) && clients.has_value()) {
    options->sets.push_back(absl::StrCat("data.partition.parts=", *clients));
    PARLEY_ASSIGN_OR_RETURN(config, load());
  }
  if (!options->parts && options->client.empty() && options->sites.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        file,
        " has no data.train to split among clients; list a table for each "
        "client after it, or specify your own client program after --"));
  }
  if (!options->parts && !clients.has_value()) {
    return absl::InvalidArgumentError(
        absl::StrCat(file,
                     " has no data.train from which to take the number of "
                     "clients; specify it with --clients"));
  }
  const int64_t count =
      options->parts ? config.data().partition().parts() : *clients;
  if (count < 1 || count > kMaxClients) {
    return absl::InvalidArgumentError(
        absl::StrCat("the number of clients must be from 1 to ", kMaxClients,
                     ", got ", count));
  }
  if (options->sites.empty())
    PARLEY_RETURN_IF_ERROR(AskedHere(config, count).status());
  PARLEY_RETURN_IF_ERROR(CheckProbe(config));
  options->clients = static_cast<int>(count);
  // Another client program may not know --state.
  // Follow-up sums need clients that record their sums.
  const bool follows_up =
      config.privacy().has_secure_sum() && NeedsSameClients(config);
  options->client_state =
      (ClientsKeepState(config) || follows_up) && options->client.empty();
  options->save_personal = HasPersonalModels(config) && options->client.empty();
  if (options->resume && ClientsKeepState(config) && !options->client_state &&
      !config.has_gossip()) {
    absl::FPrintF(
        stderr,
        "warning: the clients' state, such as LOCAL tensors or SCAFFOLD's "
        "control variates, starts afresh unless your client program has saved "
        "it\n");
  }
  for (const std::string& warning : IneffectiveSettings(config)) {
    absl::FPrintF(stderr, "%s\n", warning);
    options->warned.insert(warning);
  }
  // The coordinator finds these too, but writes them only to its log.
  for (const Warning& warning :
       HooksOf<SetupHooks>().tables.train_warnings(config)) {
    absl::FPrintF(stderr, "warning: %s\n", warning.text);
    options->warned.insert(warning.text);
  }
  return config;
}

// The path of a program as a shell would find it.
absl::StatusOr<std::string> FindProgram(const std::string& name) {
  const char* const path = std::getenv("PATH");
  std::vector<std::string> folders = absl::StrSplit(path ? path : "", ':');
  if (absl::StrContains(name, '/')) folders = {""};
  for (const std::string& folder : folders) {
    const std::string file =
        folder.empty() ? name : absl::StrCat(folder, "/", name);
    if (access(file.c_str(), X_OK) == 0) return file;
  }
  return absl::InvalidArgumentError(
      absl::StrCat(name, " was not found or is not executable"));
}

// Those not given are Parley's own, beside this program. InvalidArgument: one
// that was given is none.
absl::Status FindPrograms(LocalRun::Options* options) {
  if (options->server.empty()) {
    PARLEY_ASSIGN_OR_RETURN(options->server, Fellow("parley-server"));
  }
  if (options->client.empty()) {
    PARLEY_ASSIGN_OR_RETURN(std::string client, Fellow("parley-client"));
    options->client = {std::move(client)};
  }
  PARLEY_ASSIGN_OR_RETURN(options->server, FindProgram(options->server));
  absl::StatusOr<std::string> client = FindProgram(options->client[0]);
  if (!client.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        client.status().message(),
        "; arguments after the run file are treated as the client command"));
  }
  options->client[0] = *std::move(client);
  return absl::OkStatus();
}

}  // namespace

int RunCommand(int argc, const char* const* argv) {
  return RunCommand(argc, argv, /*take_tables=*/nullptr);
}

int RunCommand(int argc, const char* const* argv, TakeTables take_tables) {
  if (const absl::Status app = MaybeRunFlowerApp(argc, argv); !app.ok()) {
    return Complain(app);
  }
  LocalRun::Options options;
  std::string folder, target;
  std::optional<int64_t> clients;
  int64_t port = 0;
  bool live = false;
  bool json = false;
  Flags flags(
      {"parley run", "FILE [TABLE... | -- CLIENT [ARG...]]",
       "Trains on this machine as the run file FILE specifies. Starts a\n"
       "coordinator and its clients as separate processes, shows their\n"
       "progress, and stops them all at the end.\n"
       "A run file without data.train gets one client for each TABLE.\n"
       "With tables and --target alone, it chooses the model itself;\n"
       "`parley run --target COLUMN --help` lists the flags for that.\n"
       "CLIENT is your own client program, to run instead of parley-client;\n"
       "see examples/custom_trainer. If the run has `loop`, it is your\n"
       "training script; see docs/language-models.md.\n"
       "If FILE is the folder of a Flower app, runs that app instead;\n"
       "`parley run APP --help` lists the flags for that.\n",
       "Examples:\n"
       "  $ parley run north.csv south.csv --target ill\n"
       "  $ parley run examples/fashion_fedavg.textproto\n"
       "  $ parley run mine.textproto --clients 20 --set stop.rounds=5\n"
       "  $ parley run mine.textproto --clients 4 -- ./my_trainer\n"
       "  $ parley run diloco.textproto --clients 2 -- python train.py\n"
       "  $ parley run --resume runs/mine-1\n"
       "  $ parley run ./my-flower-app --clients 10\n"
       "\n"
       "Exit codes:\n"
       "  0  the run finished\n"
       "  1  the run failed\n"
       "  2  invalid command line or run file\n"
       "  3  the run was stopped (Ctrl-C or parley stop)\n",
       0, 1 + kMaxClientWords});
  flags.Add("set", &options.sets, "FIELD=VALUE",
            "Override a field of the run file; may be repeated.");
  flags.Add("target", &target, "COLUMN", "The tables' column to predict.");
  flags.Add("dir", &folder, "DIR",
            "Folder for the run's files; must be new or empty,\n"
            "except with --resume.\n"
            "Default: runs/NAME-N, with the first unused N.");
  flags.Add("resume", &options.resume, "",
            "Continue a stopped or interrupted run from its last\n"
            "checkpoint: the one in --dir, or else the last\n"
            "runs/NAME-N. FILE may be the run's folder instead.");
  flags.Add("clients", &clients, "N",
            "Split the data among N clients; same as\n"
            "--set data.partition.parts=N.\n"
            "Default: the number in the run file.");
  flags.Add("coordinator", &options.server, "PROGRAM",
            "Your own coordinator program, to run instead of\n"
            "parley-server; see examples/custom_strategy.");
  flags.Add("port", &port, "PORT",
            "Port on which the coordinator listens (localhost only).\n"
            "Default: any free port.");
  flags.Add("live", &live, "",
            "Serve a live progress page on a free localhost port,\n"
            "and print its URL.");
  flags.Add("json", &json, "",
            "Print the result as one JSON object. Progress goes to\n"
            "standard error.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (port < 0 || port > 65535) {
    return Complain(
        absl::InvalidArgumentError("--port must be between 0 and 65535"),
        kExitUsage);
  }
  const char* const* const end = argv + argc;
  const char* const* const dashes =
      std::find(argv, end, absl::string_view("--"));
  if (const absl::Status taken =
          TakeArguments(flags.arguments(), dashes == end ? 0 : end - dashes - 1,
                        &folder, &options);
      !taken.ok()) {
    return flags.UsageError(taken);
  }
  // A client program needs --clients, unless the run has data.train.
  if (take_tables != nullptr && dashes == end && !clients.has_value()) {
    if (const absl::Status taken = take_tables(target, &options); !taken.ok())
      return Complain(taken, kExitUsage);
  }
  const absl::StatusOr<v1::RunConfig> config = Configure(clients, &options);
  if (!config.ok()) return Complain(config.status(), kExitUsage);
  options.port = static_cast<int>(port);
  if (live) options.live_run = config->name();
  if (absl::Status status = FindPrograms(&options); !status.ok()) {
    return Complain(status,
                    absl::IsInvalidArgument(status) ? kExitUsage : kExitFailed);
  }
  const auto made = ChooseFolder(folder, *config, options.resume);
  if (!made.ok()) return Complain(made.status());
  options.folder = *made;

  const bool resumes = options.resume && HasBegun(*made);
  absl::Status ran;
  {
    ProgressPrinter printer(json ? stderr : stdout);
    printer.Say(absl::StrCat(resumes ? "resuming run " : "run ", config->name(),
                             " with ", options.clients, " clients in ", *made));
    ran = LocalRun(std::move(options), &printer).Run();
  }
  return Report(*made, ran, resumes, json);
}

}  // namespace parley
