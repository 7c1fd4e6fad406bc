#include "modules/papers/study/pipeline/slurm_job.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/child_process.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

// Returns the command's output, or Unavailable with that output if it fails.
absl::StatusOr<std::string> OutputOf(const std::vector<std::string>& words) {
  std::vector<std::string> command = {"/bin/sh", "-c", R"("$@" 2>&1)", "sh"};
  command.insert(command.end(), words.begin(), words.end());
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0)
    return absl::ErrnoToStatus(errno, "cannot run " + words[0]);
  const auto [shell, error] = StartChild(command, {.output = ends[1]});
  close(ends[1]);
  std::string output;
  char part[4096];
  for (ssize_t size; (size = read(ends[0], part, sizeof(part))) > 0;) {
    output.append(part, size);
  }
  close(ends[0]);
  if (error != 0) return absl::ErrnoToStatus(error, "cannot run " + words[0]);
  int status = -1;
  TEMP_FAILURE_RETRY(waitpid(shell, &status, 0));
  if (status == 0) return output;
  constexpr int kNotFound = 127;
  if (WIFEXITED(status) && WEXITSTATUS(status) == kNotFound) {
    return absl::NotFoundError(absl::StrCat(
        "cannot find ", words[0],
        " in PATH; use --slurm on a machine that can submit Slurm jobs"));
  }
  return absl::UnavailableError(
      absl::StrCat(words[0], ": ", absl::StripAsciiWhitespace(output)));
}

// Returns the command line that applies squeue or scancel to the job `id`.
std::vector<std::string> JobCommand(std::string command,
                                    const std::string& id) {
  const std::vector<std::string> parts = absl::StrSplit(id, ';');
  std::vector<std::string> words = {std::move(command)};
  if (parts.size() > 1) words.push_back(absl::StrCat("--clusters=", parts[1]));
  words.push_back(parts[0]);
  return words;
}

}  // namespace

absl::StatusOr<SlurmJob> SlurmJob::Submit(
    const std::vector<std::string>& options, const std::string& script) {
  std::vector<std::string> words = {"sbatch", "--parsable"};
  words.insert(words.end(), options.begin(), options.end());
  words.push_back(script);
  PARLEY_ASSIGN_OR_RETURN(const std::string output, OutputOf(words));
  // Warnings may precede the job ID.
  const std::vector<std::string> lines =
      absl::StrSplit(absl::StripAsciiWhitespace(output), '\n');
  return SlurmJob(lines.back());
}

absl::StatusOr<int> SlurmJob::OpenTasks() const {
  std::vector<std::string> words = JobCommand("squeue", id_);
  words.back() = absl::StrCat("--jobs=", words.back());
  words.insert(words.end(), {"--array", "--noheader", "--format=task %K"});
  const absl::StatusOr<std::string> output = OutputOf(words);
  // Slurm forgets a job a few minutes after it ends.
  if (!output.ok() &&
      absl::StrContains(output.status().message(), "Invalid job id")) {
    return 0;
  }
  PARLEY_RETURN_IF_ERROR(output.status());
  const std::vector<std::string> lines = absl::StrSplit(*output, '\n');
  return static_cast<int>(std::count_if(
      lines.begin(), lines.end(),
      [](const std::string& line) { return absl::StartsWith(line, "task "); }));
}

absl::Status SlurmJob::Cancel() const {
  return OutputOf(JobCommand("scancel", id_)).status();
}

}  // namespace parley
