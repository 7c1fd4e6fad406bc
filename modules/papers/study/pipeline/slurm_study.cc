#include "modules/papers/study/pipeline/slurm_study.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "modules/papers/study/pipeline/slurm_job.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

// Slurm's default limit on the tasks of a job array (MaxArraySize).
constexpr size_t kMaxTasks = 1000;
// Polling is no more frequent than that of sbatch --wait.
constexpr absl::Duration kAskFirst = absl::Milliseconds(500);
constexpr absl::Duration kAskAtMost = absl::Seconds(10);

// These paths are relative to the study's folder.
constexpr char kJobFolder[] = "slurm";
constexpr char kJobFile[] = "slurm/job";  // the ID of the running job
constexpr char kJobStudy[] = "slurm/study.textproto";
constexpr char kTasksFile[] = "slurm/tasks";  // a line of cells per task
constexpr char kScript[] = "slurm/task.sh";

// Returns the job that runs the cells in `folder`, or NotFound if none does.
absl::StatusOr<SlurmJob> JobIn(const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kJobFile);
  PARLEY_ASSIGN_OR_RETURN(const std::string id, ReadWhole(path));
  const SlurmJob job{std::string(absl::StripAsciiWhitespace(id))};
  const absl::StatusOr<int> open = job.OpenTasks();
  if (!open.ok()) {
    return absl::UnavailableError(absl::StrCat(
        "cannot check whether Slurm job ", job.id(), " is still running: ",
        open.status().message(), "; if the job has ended, remove ", path));
  }
  if (*open == 0) return absl::NotFoundError("the Slurm job has ended");
  return job;
}

// Distributes the unfinished cells, and returns those of each task.
std::vector<std::vector<size_t>> AssignCells(
    const std::vector<CellState>& states) {
  std::vector<size_t> open;
  for (size_t i = 0; i < states.size(); ++i) {
    if (states[i].kind == CellState::kWaiting) open.push_back(i);
  }
  std::vector<std::vector<size_t>> tasks(std::min(open.size(), kMaxTasks));
  for (size_t i = 0; i < open.size(); ++i) {
    tasks[i % tasks.size()].push_back(open[i]);
  }
  return tasks;
}

absl::StatusOr<SlurmJob> SubmitCells(const std::vector<Cell>& cells,
                                     const SlurmStudyOptions& options,
                                     const std::vector<CellState>& states) {
  const std::string& folder = options.folder;
  std::string tasks;
  const auto dealt = AssignCells(states);
  for (const std::vector<size_t>& task : dealt) {
    absl::StrAppend(&tasks,
                    absl::StrJoin(task, ",",
                                  [&](std::string* out, size_t cell) {
                                    out->append(cells[cell].name);
                                  }),
                    "\n");
    for (const size_t cell : task) {
      PARLEY_RETURN_IF_ERROR(RemoveCellStatus(CellFolder(folder, cells[cell])));
    }
  }
  // Each study's subcommand is named after its section of the study file.
  const std::string command =
      absl::StrReplaceAll(KindOf(options.config), {{"_", "-"}});
  const std::string words =
      absl::StrCat(ShellWord(options.program), " study ", command, " ",
                   ShellWord(absl::StrCat(folder, "/", kJobStudy)), " --dir ",
                   ShellWord(folder), " --threads 1",
                   options.processes ? " --processes" : "");
  const std::string script = absl::StrCat(
      "#!/bin/sh\n# Runs the cells listed on this array task's line of the "
      "tasks file.\n"
      "exec ",
      words, " --cells \"$(sed -n \"${SLURM_ARRAY_TASK_ID}p\" ",
      ShellWord(absl::StrCat(folder, "/", kTasksFile)), ")\"\n");
  // Remove an earlier job's logs, which could be mistaken for this job's.
  const std::string job_folder = absl::StrCat(folder, "/", kJobFolder);
  std::error_code error;
  fs::remove_all(job_folder, error);
  if (error)
    return absl::ErrnoToStatus(error.value(), "cannot remove " + job_folder);
  PARLEY_RETURN_IF_ERROR(MakeFolders(job_folder));
  const std::pair<const char*, std::string> kFiles[] = {
      {kJobStudy, PrintStudy(options.config)},
      {kTasksFile, tasks},
      {kScript, script}};
  for (const auto& [name, text] : kFiles) {
    PARLEY_RETURN_IF_ERROR(ReplaceFile(absl::StrCat(folder, "/", name), text));
  }
  std::vector<std::string> sbatch = {
      absl::StrCat("--array=1-", dealt.size()),
      absl::StrCat("--job-name=", options.config.name()),
      absl::StrCat("--output=", absl::StrReplaceAll(folder, {{"%", "%%"}}), "/",
                   kJobFolder, "/%a.log")};
  sbatch.insert(sbatch.end(), options.sbatch.begin(), options.sbatch.end());
  PARLEY_ASSIGN_OR_RETURN(
      SlurmJob job,
      SlurmJob::Submit(sbatch, absl::StrCat(folder, "/", kScript)));
  PARLEY_RETURN_IF_ERROR(ReplaceFile(absl::StrCat(folder, "/", kJobFile),
                                     absl::StrCat(job.id(), "\n")));
  return job;
}

// Opens the folder, so that NFS shows files that other machines have written.
void RefreshNfsFolder(const std::string& folder) {
  const int fd = open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd >= 0) close(fd);
}

// Returns the last message of the task that ran a cell but left no result.
std::string LastTaskMessage(const std::string& folder,
                            const std::string& cell) {
  const auto tasks = ReadWhole(absl::StrCat(folder, "/", kTasksFile));
  int task = 0;
  for (const absl::string_view line :
       absl::StrSplit(tasks.value_or(""), '\n')) {
    ++task;
    const std::vector<std::string> names = absl::StrSplit(line, ',');
    if (std::find(names.begin(), names.end(), cell) == names.end()) continue;
    const std::string log =
        absl::StrCat(folder, "/", kJobFolder, "/", task, ".log");
    const auto said = ReadWhole(log);
    if (!said.ok()) return "the Slurm task never started";
    const std::vector<std::string> lines =
        absl::StrSplit(absl::StripAsciiWhitespace(*said), '\n');
    return absl::StrCat(
        "the Slurm task ended without a result; ", log,
        lines.back().empty() ? " is empty" : " ends with: " + lines.back());
  }
  return "no Slurm task started this run";
}

class Follower {
 public:
  Follower(const std::vector<Cell>& cells, const std::string& folder,
           std::vector<CellState> states, StudyProgress* progress)
      : cells_(cells),
        folder_(folder),
        states_(std::move(states)),
        progress_(progress) {}

  // Reports the cells that have ended since the last call. Unless the job is
  // `over`, a stopped cell stays open, because Slurm reruns a preempted task.
  void Poll(bool over = false) {
    RefreshNfsFolder(absl::StrCat(folder_, "/cells"));
    for (size_t i = 0; i < cells_.size(); ++i) {
      if (states_[i].kind != CellState::kWaiting) continue;
      const std::string path = CellFolder(folder_, cells_[i]);
      RefreshNfsFolder(path);
      CellState state = StateOfCell(path, cells_[i]);
      if (state.kind == CellState::kWaiting) continue;
      if (state.kind == CellState::kStopped && !over) continue;
      Change(i, std::move(state));
    }
    progress_->Update(FormatStudyLine(cells_, states_, absl::ZeroDuration()));
  }

  // Call this after the job has ended. No further results can arrive.
  CellsEnd End(bool interrupted) {
    Poll(/*over=*/true);
    for (size_t i = 0; i < cells_.size() && !interrupted; ++i) {
      if (states_[i].kind != CellState::kWaiting) continue;
      CellState state;
      state.kind = CellState::kFailed;
      state.reason = LastTaskMessage(folder_, cells_[i].name);
      Change(i, std::move(state));
    }
    return {std::move(states_), interrupted};
  }

 private:
  void Change(size_t cell, CellState state) {
    states_[cell] = std::move(state);
    progress_->Say(FormatCellLine(cells_, cell, states_, states_[cell]));
  }

  const std::vector<Cell>& cells_;
  const std::string& folder_;
  std::vector<CellState> states_;
  StudyProgress* const progress_;
};

}  // namespace

absl::Status CheckNoSlurmJob(const std::string& folder) {
  const absl::StatusOr<SlurmJob> job = JobIn(folder);
  if (absl::IsNotFound(job.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(job.status());
  return absl::FailedPreconditionError(absl::StrCat(
      "Slurm job ", job->id(), " is still running the study in ", folder,
      "; add --slurm to wait for it, or cancel it with scancel ", job->id()));
}

absl::StatusOr<CellsEnd> RunOnSlurm(const std::vector<Cell>& cells,
                                    const SlurmStudyOptions& options,
                                    StopSignals* signals,
                                    StudyProgress* progress) {
  const std::string& folder = options.folder;
  std::vector<CellState> states =
      StatesOfFinished(cells, folder, options.rules);
  const size_t open = std::count_if(
      states.begin(), states.end(),
      [](const CellState& state) { return state.kind == CellState::kWaiting; });
  absl::StatusOr<SlurmJob> job = JobIn(folder);
  if (!job.ok() && !absl::IsNotFound(job.status())) return job.status();
  if (job.ok()) {
    if (ReadWhole(absl::StrCat(folder, "/", kJobStudy)).value_or("") !=
        PrintStudy(options.config)) {
      return absl::FailedPreconditionError(
          absl::StrCat("Slurm job ", job->id(),
                       " is still running an earlier version of the study in ",
                       folder, "; cancel it with scancel ", job->id()));
    }
  } else if (open > 0) {
    job = SubmitCells(cells, options, states);
    PARLEY_RETURN_IF_ERROR(job.status());
  }
  progress->Say(absl::StrCat(
      cells.size(), " runs in ", folder, ", of which ", cells.size() - open,
      " are finished already",
      job.ok() ? "; Slurm job " + job->id() + " is running the rest" : ""));
  Follower follower(cells, folder, std::move(states), progress);
  if (!job.ok()) return follower.End(false);

  bool cancelled = false;
  std::string trouble;
  for (absl::Duration pause = kAskFirst;;
       pause = std::min(1.5 * pause, kAskAtMost)) {
    const int signal = signals->Wait(pause);
    if (signal == SIGINT && !cancelled) {
      PARLEY_RETURN_IF_ERROR(job->Cancel());
      progress->Say("stopping; repeat the command to resume");
      cancelled = true;
      pause = kAskFirst;
    } else if (signal != 0) {
      progress->Say(
          absl::StrCat("Slurm job ", job->id(),
                       " keeps running; repeat the command to wait for it"));
      return follower.End(true);
    }
    const absl::StatusOr<int> tasks = job->OpenTasks();
    const std::string said(tasks.status().message());
    if (std::exchange(trouble, said) != said && !said.empty()) {
      progress->Say(
          absl::StrCat("cannot query the Slurm job, retrying: ", said));
    }
    if (tasks.ok() && *tasks == 0) break;
    follower.Poll();
  }
  unlink(absl::StrCat(folder, "/", kJobFile).c_str());
  return follower.End(cancelled);
}

}  // namespace parley
