#include "common/bridge/app_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/child_process.h"
#include "common/base/flags.h"
#include "common/base/printable.h"

namespace parley {
namespace {

constexpr absl::Duration kAppExitTime = absl::Seconds(10);
constexpr size_t kMaxAppLine = 4000;

// Files in the current folder must not shadow installed packages. The version
// is compared here, because an older package knows of no such check.
constexpr char kStartApp[] = R"(
import sys
sys.path[:] = [path for path in sys.path if path]
import importlib.metadata
version, module = sys.argv.pop(1), sys.argv.pop(1)
def numbers(text): return [int(part) for part in text.split(".") if part.isdigit()]
try:
    found = importlib.metadata.version("parley-fl")
    if found != version:
        sys.exit(f"parley: the Python package parley-fl in {sys.executable} has version {found}, "
                 f"but Parley's programs have version {version}; "
                 + ("the package is" if numbers(found) < numbers(version) else "they are")
                 + " too old")
    from parley._flower.internals import check
    check()
    main = importlib.import_module(f"parley._flower.{module}").main
except ImportError as error:
    sys.exit(f"parley: a Flower app needs the Python packages parley-fl and flwr in "
             f"{sys.executable}, or in the Python that PARLEY_APP_PYTHON names: {error}")
sys.exit(main(sys.argv[1:]))
)";

// Keeps what a terminal would show: no colours, and a progress bar's last
// state.
std::string PlainLine(std::string line) {
  if (line.ends_with('\r')) line.pop_back();
  line.erase(0, line.rfind('\r') + 1);
  for (size_t at = 0; (at = line.find("\033[", at)) != line.npos;) {
    const size_t end = line.find_first_not_of("0123456789;", at + 2);
    line.erase(at, end == line.npos ? end : end + 1 - at);
  }
  return Printable(line, kMaxAppLine);
}

}  // namespace

std::vector<std::string> AppCommand(const std::string& module,
                                    const std::vector<std::string>& arguments) {
  const char* const chosen = std::getenv("PARLEY_APP_PYTHON");
  std::vector<std::string> words = {chosen != nullptr ? chosen : "python3",
                                    "-c", kStartApp, kVersion, module};
  words.insert(words.end(), arguments.begin(), arguments.end());
  return words;
}

absl::StatusOr<std::string> QueryApp(const std::vector<std::string>& arguments,
                                     const std::string& folder) {
  std::string output;
  const auto ran = RunChild({.words = AppCommand("installed", arguments),
                             .folder = folder,
                             .time_limit = absl::Minutes(1)},
                            [&output](absl::string_view bytes) {
                              absl::StrAppend(&output, bytes);
                              return absl::OkStatus();
                            });
  if (ran.ok()) return output;
  constexpr absl::string_view kOwn = " parley: ";
  const absl::string_view text = ran.status().message();
  const size_t own = text.rfind(kOwn);
  return absl::InvalidArgumentError(
      own == text.npos ? text : text.substr(own + kOwn.size()));
}

absl::StatusOr<std::unique_ptr<AppProcess>> AppProcess::Start(
    std::vector<std::string> arguments, const std::string& folder) {
  int sockets[2] = {-1, -1}, output[2] = {-1, -1};
  std::pair<pid_t, int> started;
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) != 0 ||
      pipe2(output, O_CLOEXEC) != 0) {
    started.second = errno;
  } else {
    arguments.push_back(absl::StrCat(sockets[1]));
    started = StartChild(AppCommand("installed", arguments),
                         {.lookup = ChildOptions::kLikeShell,
                          .folder = folder,
                          .variables = {"PYTHONUNBUFFERED=1"},
                          .input = ChildOptions::kEmptyInput,
                          .output = output[1],
                          .errors = output[1],
                          .keep_fds = {sockets[1]},
                          .group = ChildOptions::kNewSession,
                          .reset = ChildOptions::kAllSignals,
                          .mask = &ChildOptions::kEmptyMask});
  }
  for (const int theirs : {sockets[1], output[1]}) close(theirs);
  if (started.first == 0) {
    for (const int ours : {sockets[0], output[0]}) close(ours);
    return absl::ErrnoToStatus(started.second,
                               "cannot start Python for the app");
  }
  std::unique_ptr<AppProcess> process(new AppProcess);
  process->child_ = started.first;
  process->socket_ = sockets[0];
  process->output_ = output[0];
  process->bridge_ = Bridge::ToChild(sockets[0], started.first);
  return process;
}

AppProcess::~AppProcess() {
  End().IgnoreError();
  close(output_);
}

void AppProcess::ForwardOutput(std::function<void(std::string)> on_line) {
  forwarder_ = std::thread([this, on_line = std::move(on_line)] {
    std::string line, buffer(1 << 16, '\0');  // As much as a pipe holds.
    const auto flush = [&] {
      std::string text = PlainLine(std::exchange(line, ""));
      if (!text.empty()) on_line(std::move(text));
    };
    // A daemon that the app has started may keep the pipe open.
    for (bool last = false; !last;) {
      last = ended_;
      pollfd ready = {output_, POLLIN, 0};
      if (poll(&ready, 1, 100) <= 0) continue;
      const ssize_t size = read(output_, buffer.data(), buffer.size());
      if (size <= 0) break;
      for (const char c : absl::string_view(buffer.data(), size)) {
        if (c != '\n') line += c;
        if (c == '\n' || line.size() == kMaxAppLine) flush();
      }
    }
    flush();
  });
}

absl::Status AppProcess::End() {
  if (ended_) return end_;
  shutdown(socket_, SHUT_RDWR);
  const absl::Time deadline = absl::Now() + kAppExitTime;
  siginfo_t end = {};
  while (waitid(P_PID, child_, &end, WEXITED | WNOHANG | WNOWAIT) == 0 &&
         end.si_pid == 0 && absl::Now() < deadline) {
    absl::SleepFor(absl::Milliseconds(10));
  }
  kill(-child_, SIGKILL);
  TEMP_FAILURE_RETRY(waitid(P_PID, child_, &end, WEXITED));
  ended_ = true;
  if (forwarder_.joinable()) forwarder_.join();
  end_ = absl::InternalError(absl::StrCat(
      "the app's process ",
      end.si_code == CLD_EXITED ? "exited with code " : "was ended by signal ",
      end.si_status));
  return end_;
}

}  // namespace parley
