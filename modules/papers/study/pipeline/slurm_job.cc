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

// What the command prints; Unavailable: it failed, with what it said.
absl::StatusOr<std::string> OutputOf(const std::vector<std::string>& words) {
  std::vector<std::string> command = {"/bin/sh", "-c", R"("$@" 2>&1)", "sh"};
  command.insert(command.end(), words.begin(), words.end());
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0)
    return absl::ErrnoToStatus(errno, "cannot run " + words[0]);
  const auto [shell, error] = StartChild(command, {.output = ends[1]});
  close(ends[1]);
  std::string said;
  char part[4096];
  for (ssize_t size; (size = read(ends[0], part, sizeof(part))) > 0;) {
    said.append(part, size);
  }
  close(ends[0]);
  if (error != 0) return absl::ErrnoToStatus(error, "cannot run " + words[0]);
  int status = -1;
  TEMP_FAILURE_RETRY(waitpid(shell, &status, 0));
  if (status == 0) return said;
  constexpr int kNotFound = 127;
  if (WIFEXITED(status) && WEXITSTATUS(status) == kNotFound) {
    return absl::NotFoundError(absl::StrCat(
        "cannot find ", words[0],
        " in PATH; use --slurm on a machine that can submit Slurm jobs"));
  }
  return absl::UnavailableError(
      absl::StrCat(words[0], ": ", absl::StripAsciiWhitespace(said)));
}

// The words by which all commands but sbatch name the job.
std::vector<std::string> Naming(std::string command, const std::string& id) {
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
  PARLEY_ASSIGN_OR_RETURN(const std::string said, OutputOf(words));
  // Warnings may stand before it.
  const std::vector<std::string> lines =
      absl::StrSplit(absl::StripAsciiWhitespace(said), '\n');
  return SlurmJob(lines.back());
}

absl::StatusOr<int> SlurmJob::OpenTasks() const {
  std::vector<std::string> words = Naming("squeue", id_);
  words.back() = absl::StrCat("--jobs=", words.back());
  words.insert(words.end(), {"--array", "--noheader", "--format=task %K"});
  const absl::StatusOr<std::string> said = OutputOf(words);
  // It forgets jobs some minutes after their end.
  if (!said.ok() &&
      absl::StrContains(said.status().message(), "Invalid job id")) {
    return 0;
  }
  PARLEY_RETURN_IF_ERROR(said.status());
  const std::vector<std::string> lines = absl::StrSplit(*said, '\n');
  return static_cast<int>(std::count_if(
      lines.begin(), lines.end(),
      [](const std::string& line) { return absl::StartsWith(line, "task "); }));
}

absl::Status SlurmJob::Cancel() const {
  return OutputOf(Naming("scancel", id_)).status();
}

}  // namespace parley
