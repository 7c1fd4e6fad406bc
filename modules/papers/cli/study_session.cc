#include "modules/papers/cli/study_session.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/executor.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/config/run_text.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "modules/papers/study/pipeline/slurm_study.h"
#include "modules/papers/study/pipeline/study_file.h"
#include "modules/papers/study/pipeline/study_progress.h"
#include "server/store/resumed_run.h"
#include "server/store/run_store.h"
#include "tools/shared/command.h"
#include "tools/shared/fellow.h"
#include "tools/shared/local_run.h"
#include "tools/shared/pipes.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

constexpr char kStudyFile[] = "study.textproto";

// Runs a cell as `parley run` runs its run file.
absl::Status RunInProcesses(const Cell& cell, const std::string& folder) {
  LocalRun::Options options;
  PARLEY_ASSIGN_OR_RETURN(options.server, Fellow("parley-server"));
  PARLEY_ASSIGN_OR_RETURN(std::string client, Fellow("parley-client"));
  options.client = {std::move(client)};
  options.run_file = absl::StrCat(folder, "/", kWrittenFile);
  options.folder = folder;
  options.resume = HasBegun(folder);
  options.gossip = cell.config.has_gossip();
  options.clients = cell.config.data().partition().parts();
  const std::string log = absl::StrCat(folder, "/progress.log");
  std::FILE* const out = std::fopen(log.c_str(), "w");
  if (out == nullptr) {
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot write ", log));
  }
  absl::Status ran;
  {
    ProgressPrinter printer(out, false, 0);
    ran = LocalRun(std::move(options), &printer).Run();
  }
  std::fclose(out);
  return ran;
}

// Runs the unfinished cells on this machine.
CellsEnd RunCellsHere(const std::vector<Cell>& cells,
                      const std::string& study_folder, const StudyFlags& asked,
                      const CellRules& rules, StudyProgress* progress) {
  StopSignals signals;
  StudyRunner::Options options;
  options.folder = study_folder;
  options.threads = asked.processes ? 1 : static_cast<int>(asked.threads);
  options.rules = rules;
  StudyRunner* running = nullptr;
  options.on_change = [&](size_t cell, const CellState& state) {
    if (state.kind == CellState::kRunning) return;
    progress->Say(FormatCellLine(cells, cell, running->states(), state));
  };
  options.say = [&](const std::string& text) { progress->Say(text); };
  if (asked.processes) {
    options.interrupted = [&signals] {
      return signals.Wait(absl::ZeroDuration()) != 0;
    };
    options.run = [&](const Cell& cell, const std::string& folder) {
      // Handle a signal that arrived between two cells.
      if (signals.Wait(absl::ZeroDuration()) != 0) {
        running->Stop();
        return absl::AbortedError("interrupted before the run began");
      }
      progress->Update(
          FormatStudyLine(cells, running->states(), running->Remaining()));
      return RunInProcesses(cell, folder);
    };
  }
  StudyRunner runner(cells, std::move(options));
  running = &runner;
  size_t done = 0;
  for (const CellState& state : runner.states()) done += state.reused;
  progress->Say(absl::StrCat(
      cells.size(), cells.size() == 1 ? " run in " : " runs in ", study_folder,
      done > 0 ? absl::StrCat(", of which ", done, " are finished already")
               : ""));
  if (asked.processes) {
    runner.Run();  // Child processes belong to this thread.
  } else {
    bool over = false;
    Mutex mu;
    ThreadPool pool(1);
    pool.Post([&] {
      runner.Run();
      MutexLock lock(mu);
      over = true;
      signals.Wake();
    });
    for (bool going = true; going;) {
      if (signals.Wait(absl::Milliseconds(200)) != 0) {
        progress->Say("stopping; repeat the command to resume");
        runner.Stop();
      }
      progress->Update(
          FormatStudyLine(cells, runner.states(), runner.Remaining()));
      MutexLock lock(mu);
      going = !over;
    }
  }
  return {runner.states(), runner.stopping()};
}

absl::Status CheckStudyFlags(const StudyFlags& flags) {
  if (flags.threads < 1) {
    return absl::InvalidArgumentError("--threads must be at least 1");
  }
  if (!flags.sbatch.empty() && !flags.slurm) {
    return absl::InvalidArgumentError("--sbatch requires --slurm");
  }
  if (!flags.cells.empty() && (flags.slurm || flags.json)) {
    return absl::InvalidArgumentError(
        "--cells cannot be used with --slurm or --json");
  }
  return absl::OkStatus();
}

}  // namespace

std::optional<int> StudyFlags::Parse(Flags* flags, int argc,
                                     const char* const* argv) {
  flags->Add("set", &sets, "FIELD=VALUE",
             "Override a field of the study file; may be repeated.");
  flags->Add("dir", &folder, "DIR",
             "Folder for the study's files. Finished runs in it are\n"
             "reused unless their run file has changed.\n"
             "Default: studies/NAME.");
  flags->Add("threads", &threads, "N",
             "Number of runs to execute in parallel; does not affect the\n"
             "results. Default: all cores.");
  flags->Add("processes", &processes, "",
             "Execute one run at a time with separate coordinator and\n"
             "client processes, as parley run does. The results are the\n"
             "same.");
  flags->Add("slurm", &slurm, "",
             "Submit the runs as tasks of one Slurm job, and wait for\n"
             "it. All nodes need parley, the study folder and the data\n"
             "at the same paths. Ctrl-C cancels the job.");
  flags->Add("sbatch", &sbatch, "OPTION",
             "Option to pass to sbatch, as in --sbatch=--partition=long;\n"
             "may be repeated. Requires --slurm.");
  flags->Add("cells", &cells, "NAME,...",
             "Execute only the named runs and write no report. Meant for\n"
             "the tasks of Slurm or another scheduler.");
  flags->Add("json", &json, "",
             "Print a summary as one JSON object. Progress goes to\n"
             "standard error.");
  if (const std::optional<int> code = flags->ParseMain(argc, argv)) return code;
  const absl::Status valid = CheckStudyFlags(*this);
  if (!valid.ok()) return Complain(valid, kExitUsage);
  return std::nullopt;
}

absl::Status StudyFlags::CheckCanRun(const v1::RunConfig& run) const {
  if (!processes || !run.has_faults()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "--processes cannot be used with faults, which only the simulator can "
      "play");
}

std::string StudyFlags::FolderOf(const std::string& name) const {
  return folder.empty() ? absl::StrCat("studies/", name) : folder;
}

StudySession::StudySession(v1::StudyConfig config, StudyFlags flags,
                           CellRules rules)
    : config_(std::move(config)),
      flags_(std::move(flags)),
      rules_(std::move(rules)),
      folder_(flags_.FolderOf(config_.name())) {}

StudySession::~StudySession() {
  if (lock_ >= 0) close(lock_);
}

absl::Status StudySession::TakeFolder() {
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder_));
  if (lock_ < 0) {
    lock_ = open(folder_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  }
  if (lock_ < 0) {
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot open ", folder_));
  }
  if (flock(lock_, LOCK_EX | LOCK_NB) != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("another study is running in ", folder_));
  }
  if (!flags_.slurm) PARLEY_RETURN_IF_ERROR(CheckNoSlurmJob(folder_));
  return ReplaceFile(absl::StrCat(folder_, "/", kStudyFile),
                     PrintStudy(config_));
}

absl::StatusOr<std::vector<CellState>> StudySession::Run(
    std::vector<Cell>* cells) {
  PARLEY_RETURN_IF_ERROR(CheckOutputFolder(folder_));
  if (flags_.processes || flags_.slurm) {
    for (const Cell& cell : *cells) {
      PARLEY_RETURN_IF_ERROR(CheckClientsReadNoPipe(cell.config));
    }
  }
  PARLEY_RETURN_IF_ERROR(StateDataFacts(absl::MakeSpan(*cells)));
  if (flags_.cells.empty()) PARLEY_RETURN_IF_ERROR(TakeFolder());
  PARLEY_ASSIGN_OR_RETURN(CellsEnd end, RunHereOrOnSlurm(*cells));
  interrupted_ |= end.interrupted;
  for (const CellState& state : end.states) failed_ |= !rules_.IsDone(state);
  return std::move(end.states);
}

absl::StatusOr<CellsEnd> StudySession::RunHereOrOnSlurm(
    const std::vector<Cell>& cells) {
  StudyProgress progress(flags_.json ? stderr : stdout);
  if (!flags_.slurm)
    return RunCellsHere(cells, folder_, flags_, rules_, &progress);
  SlurmStudyOptions slurm;
  std::error_code error;
  slurm.folder = std::filesystem::absolute(folder_, error).string();
  PARLEY_ASSIGN_OR_RETURN(slurm.program, Fellow("parley"));
  slurm.config = config_;
  slurm.rules = rules_;
  slurm.processes = flags_.processes;
  slurm.sbatch = flags_.sbatch;
  StopSignals signals;
  return RunOnSlurm(cells, slurm, &signals, &progress);
}

int StudySession::ExitCode() const {
  if (interrupted_) return kExitStopped;
  return failed_ ? kExitFailed : kExitOk;
}

}  // namespace parley
