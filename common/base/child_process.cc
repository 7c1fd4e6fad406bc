#include "common/base/child_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr size_t kMaxChildErrorBytes = 2000;

struct ChildPipe {
  ChildPipe() : ok(pipe2(ends, O_CLOEXEC) == 0) {}
  ~ChildPipe() {
    Close(0);
    Close(1);
  }
  void Close(int end) {
    if (ends[end] >= 0) close(std::exchange(ends[end], -1));
  }
  // Returns what is available without waiting, and closes the pipe at its end.
  absl::string_view Read(std::string& buffer) {
    pollfd ready = {ends[0], POLLIN, 0};
    if (poll(&ready, 1, 0) <= 0) return {};
    const ssize_t size =
        TEMP_FAILURE_RETRY(read(ends[0], buffer.data(), buffer.size()));
    if (size > 0) return {buffer.data(), static_cast<size_t>(size)};
    Close(0);
    return {};
  }

  int ends[2] = {-1, -1};
  const bool ok;
};

std::vector<char*> NullTerminated(std::vector<std::string>& words) {
  std::vector<char*> pointers(words.size() + 1, nullptr);
  for (size_t i = 0; i < words.size(); ++i) pointers[i] = words[i].data();
  return pointers;
}

std::vector<std::string> ChildEnvironment(const ChildOptions& options) {
  std::vector<std::string> variables = options.variables;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    const std::string text = *variable,
                      name = text.substr(0, text.find('=') + 1);
    if (options.unset_prefix && name.starts_with(options.unset_prefix))
      continue;
    const auto sets_it = [&](const auto& set) { return set.starts_with(name); };
    if (std::ranges::none_of(options.variables, sets_it))
      variables.push_back(text);
  }
  return variables;
}

// Returns the files to try in turn. For kLikeShell, execvpe does the search.
std::vector<std::string> CandidateFiles(const std::string& program,
                                        ChildOptions::Lookup lookup) {
  if (lookup != ChildOptions::kSearchPath || program.empty() ||
      program.find('/') != program.npos)
    return {program};
  const char* const path = std::getenv("PATH");
  std::vector<std::string> files =
      absl::StrSplit(path != nullptr ? path : "/bin:/usr/bin", ':');
  for (std::string& file : files) file += (file.empty() ? "" : "/") + program;
  return files;
}

// Runs in the child, which shares the parent's memory, so it must not allocate
// or lock. Returns only on failure, with the errno value.
int ExecChild(const ChildOptions& options, pid_t parent, const sigset_t& mask,
              const std::vector<std::string>& files, char* const* argv,
              char* const* envp) {
  if (options.death_signal != 0) {
    prctl(PR_SET_PDEATHSIG, options.death_signal);
    if (getppid() != parent) return ESRCH;  // The parent has already died.
  }
  if (options.group == ChildOptions::kNewGroup) setpgid(0, 0);
  if (options.group == ChildOptions::kNewSession) setsid();
  for (int number = 1; number < NSIG; ++number) {
    if (signal(number, SIG_DFL) == SIG_IGN &&
        options.reset != ChildOptions::kAllSignals)
      signal(number, SIG_IGN);
  }
  if (options.reset == ChildOptions::kSigpipe) signal(SIGPIPE, SIG_DFL);
  sigprocmask(SIG_SETMASK, options.mask ? options.mask : &mask, nullptr);
  const int sources[] = {options.input, options.output, options.errors};
  for (int fd = 0; fd < 3; ++fd) {
    int source = sources[fd];
    if (source == ChildOptions::kInherit) continue;
    if (source == ChildOptions::kEmptyInput)
      source = open("/dev/null", O_RDONLY | O_CLOEXEC);
    // dup2 does not clear FD_CLOEXEC if its arguments are equal.
    if (source < 0 || dup2(source, fd) < 0 || fcntl(fd, F_SETFD, 0) < 0)
      return errno;
  }
  for (const int fd : options.keep_fds) fcntl(fd, F_SETFD, 0);
  if (!options.folder.empty() && chdir(options.folder.c_str()) != 0)
    return errno;
  const auto exec =
      options.lookup == ChildOptions::kLikeShell ? execvpe : execve;
  constexpr int kTryNext[] = {EACCES, ENOENT, ENOTDIR,
                              ESTALE, ENODEV, ETIMEDOUT};
  bool denied = false;
  for (const std::string& file : files) {
    exec(file.c_str(), argv, envp);
    if (std::ranges::count(kTryNext, errno) == 0) return errno;
    denied |= errno == EACCES;
  }
  return denied ? EACCES : errno;
}

// posix_spawn cannot make the child end with its parent, and fork is slow with
// a large model. A separate function keeps vfork from clobbering local
// variables.
pid_t VforkAndRun(const absl::FunctionRef<int()>& body) {
  const pid_t child = vfork();
  if (child == 0) _exit(body());
  return child;
}

// On SIGINT, a database client cancels its query, which would otherwise stay
// active on the server. The pipes close when the whole group has exited.
void StopChild(pid_t child, ChildPipe& out, ChildPipe& errors) {
  kill(-child, SIGINT);
  const absl::Time deadline = absl::Now() + absl::Seconds(2);
  std::string ignored(1 << 16, '\0');
  while ((out.ends[0] >= 0 || errors.ends[0] >= 0) && absl::Now() < deadline) {
    absl::SleepFor(absl::Milliseconds(10));
    out.Read(ignored);
    errors.Read(ignored);
  }
  kill(-child, SIGKILL);
}

}  // namespace

std::pair<pid_t, int> StartChild(std::vector<std::string> words,
                                 const ChildOptions& options) {
  const auto files = CandidateFiles(words[0], options.lookup);
  auto variables = ChildEnvironment(options);
  const auto argv = NullTerminated(words), envp = NullTerminated(variables);
  ChildPipe failure;  // A successful exec closes it.
  if (!failure.ok) return {0, errno};
  // The parent's signal handlers must not run in the child.
  sigset_t all, mask;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &mask);
  const pid_t child = VforkAndRun([&, parent = getpid()] {
    const int error =
        ExecChild(options, parent, mask, files, argv.data(), envp.data());
    return write(failure.ends[1], &error, sizeof error) < 0 ? 126 : 127;
  });
  int error = child < 0 ? errno : 0;
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  failure.Close(1);
  if (TEMP_FAILURE_RETRY(read(failure.ends[0], &error, sizeof error)) > 0)
    TEMP_FAILURE_RETRY(waitpid(child, nullptr, 0));
  return {error == 0 ? child : 0, error};
}

absl::StatusOr<std::string> RunChild(const ChildCommand& command,
                                     ByteSink output) {
  const std::string& program = command.words[0];
  ChildPipe out, errors;
  if (!out.ok || !errors.ok)
    return absl::ErrnoToStatus(errno, "cannot run " + program);
  const auto [child, error] = StartChild(
      command.words,
      {.lookup = ChildOptions::kLikeShell,
       .folder = command.folder,
       .variables = command.variables,
       .input = command.input >= 0 ? command.input : ChildOptions::kEmptyInput,
       .output = out.ends[1],
       .errors = errors.ends[1],
       .keep_fds = command.keep_fds,
       .group = ChildOptions::kNewSession,
       .death_signal = SIGINT,
       .reset = ChildOptions::kAllSignals,
       .mask = &ChildOptions::kEmptyMask});
  if (error != 0) return absl::ErrnoToStatus(error, "cannot run " + program);
  for (ChildPipe* pipe : {&out, &errors}) pipe->Close(1);
  bool succeeded = false;
  const absl::Cleanup reap = [&, child = child] {
    if (!succeeded) StopChild(child, out, errors);
    TEMP_FAILURE_RETRY(waitpid(child, nullptr, 0));
  };
  const absl::Time deadline = absl::Now() + command.time_limit;
  std::string buffer(1 << 16, '\0'), message;
  siginfo_t end = {};
  // The output is complete only when the child's own children have closed it.
  while (end.si_pid == 0 || (out.ends[0] >= 0 && end.si_status == 0)) {
    if (command.cancelled != nullptr && *command.cancelled)
      return absl::CancelledError(program + " was cancelled");
    if (absl::Now() > deadline) {
      return absl::DeadlineExceededError(
          absl::StrCat(program, " was killed after ",
                       absl::FormatDuration(command.time_limit)));
    }
    pollfd pipes[] = {{out.ends[0], POLLIN, 0}, {errors.ends[0], POLLIN, 0}};
    poll(pipes, 2, out.ends[0] >= 0 ? 50 : 2);
    if (waitid(P_PID, child, &end, WEXITED | WNOHANG | WNOWAIT) != 0)
      return absl::ErrnoToStatus(errno, "cannot wait for " + program);
    PARLEY_RETURN_IF_ERROR(output(out.Read(buffer)));
    absl::StrAppend(&message, errors.Read(buffer).substr(
                                  0, kMaxChildErrorBytes - message.size()));
  }
  message = Printable(absl::StripAsciiWhitespace(message), kMaxChildErrorBytes);
  succeeded = end.si_status == 0;
  if (succeeded) return message;
  return absl::UnknownError(
      absl::StrCat(program,
                   end.si_code == CLD_EXITED ? " exited with code "
                                             : " was ended by signal ",
                   end.si_status, message.empty() ? "" : ": ", message));
}

}  // namespace parley
