#include "tools/shared/coordinator_connection.h"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "common/base/shell_word.h"
#include "common/files/fence.h"
#include "common/files/file_io.h"
#include "server/host/endpoint.h"
#include "server/host/queue_folder.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"
#include "tools/shared/consortium_folder.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

constexpr absl::Duration kTakeoverPause = absl::Milliseconds(500);

bool HasUsableSocket(const std::string& folder) {
  return access(absl::StrCat(folder, "/", kAdminSocket).c_str(), W_OK) == 0;
}

struct QueuedRun {
  std::string queue;  // The queue's folder, or empty if no queue has the run.
  std::string name;
};

// Looks for the run in `target` among the unfinished runs of a queue.
QueuedRun QueuedIn(const std::string& target) {
  std::error_code error;
  std::filesystem::path folder =
      std::filesystem::absolute(target, error).lexically_normal();
  if (!folder.has_filename()) folder = folder.parent_path();  // "runs/x/"
  const std::string queue = folder.parent_path().string();
  std::ifstream file(absl::StrCat(queue, "/", kQueueFile));
  std::string name;
  while (std::getline(file, name)) {
    if (!name.empty() && name == folder.filename()) return {queue, name};
  }
  return {};
}

// Returns the command that resumes the queue in `folder`.
std::string QueueCommand(const std::string& folder) {
  const std::string parent = FullPath(folder + "/..");
  if (IsPresent(parent + kServeSettings)) {
    return "parley serve " + ShellWord(parent);
  }
  const absl::StatusOr<Endpoint> before = ReadEndpoint(folder);
  return absl::StrCat("parley-server --queue --dir ", ShellWord(folder),
                      before.ok() ? before->Flags() : "");
}

}  // namespace

bool IsUnreachable(const absl::Status& error) {
  return absl::IsUnavailable(error) || absl::IsDeadlineExceeded(error);
}

absl::StatusOr<CoordinatorLocation> LocateCoordinator(
    const std::string& target) {
  std::error_code error;
  if (!std::filesystem::is_directory(target, error)) {
    if (absl::StrContains(target, ':')) return CoordinatorLocation{target, ""};
    return absl::NotFoundError(absl::StrCat(
        target, " is neither a run folder nor HOST:PORT; see parley ls"));
  }
  const bool run =
      std::filesystem::exists(absl::StrCat(target, "/", kJournalFile), error);
  const bool queue =
      std::filesystem::exists(absl::StrCat(target, "/", kQueueFile), error);
  const QueuedRun queued = queue ? QueuedRun() : QueuedIn(target);
  if (!run && !queue) {
    if (!queued.queue.empty()) {
      absl::StatusOr<CoordinatorLocation> found =
          LocateCoordinator(queued.queue);
      if (found.ok()) {
        found->run = queued.name;
        return found;
      }
      return absl::UnavailableError(
          absl::StrCat("the run in ", target,
                       " has not started yet: ", found.status().message()));
    }
    return absl::NotFoundError(
        absl::StrCat("there is no run in ", target, "; see parley ls"));
  }
  std::ifstream file(absl::StrCat(target, "/", kAddressFile));
  CoordinatorLocation found;
  const auto recorded = ReadRunWithoutRounds(target);
  if (recorded.ok()) found.run = recorded->opened.run();
  if (IsRunning(target) && std::getline(file, found.address) &&
      !found.address.empty()) {
    if (HasUsableSocket(target)) {
      found.socket_folder = target;
    } else if (!queued.queue.empty() && HasUsableSocket(queued.queue)) {
      found.socket_folder = queued.queue;
    }
    return found;
  }
  // A running queue answers for a run that is starting or waits to be resumed.
  if (!queued.queue.empty()) {
    if (absl::StatusOr<CoordinatorLocation> host =
            LocateCoordinator(queued.queue);
        host.ok()) {
      host->run = queued.name;
      return host;
    }
  }
  if (queue) {
    return absl::UnavailableError(absl::StrCat(
        "the queue in ", target,
        " is not being served by a running coordinator; resume it with: ",
        QueueCommand(target)));
  }
  // The clients of `parley run` end with it.
  const bool local =
      std::filesystem::exists(absl::StrCat(target, "/", kServerLog), error);
  return absl::UnavailableError(absl::StrCat(
      "the run in ", target,
      " was interrupted: its coordinator is not running; resume it with: ",
      queued.queue.empty()
          ? absl::StrCat(local ? "parley run" : "parley-server",
                         " --resume --dir ", ShellWord(target))
          : QueueCommand(queued.queue)));
}

absl::StatusOr<std::string> CoordinatorConnection::ResolveRun(
    const std::string& run) {
  if (!run.empty()) return run;
  PARLEY_RETURN_IF_ERROR(Connect());
  return folder_run_;
}

void CoordinatorConnection::Disconnect() {
  if (client_ != nullptr) ++*target_.failovers;
  Close();
}

void CoordinatorConnection::Close() {
  client_.reset();
  if (socket_folder_ >= 0) close(std::exchange(socket_folder_, -1));
}

absl::Status CoordinatorConnection::ReadFile(
    const std::string& run, v1::RunFile file, uint64_t offset,
    absl::FunctionRef<absl::Status(absl::string_view)> take) {
  bool begun = false;
  const auto note = [&](absl::string_view bytes) {
    begun = true;
    return take(bytes);
  };
  absl::Status status = Call(&AdminClient::ReadFile, run, file, offset, note);
  if (begun || !lost_in_call_ || !MayHaveStandby()) return status;
  return Call(&AdminClient::ReadFile, run, file, offset, take);
}

bool CoordinatorConnection::MayHaveStandby() const {
  if (target_.kit_addresses.size() > 1) return true;
  const std::string queue = QueuedIn(target_.name).queue;
  return Candidacy::ExistsIn(queue.empty() ? target_.name : queue);
}

absl::Status CoordinatorConnection::Connect() {
  absl::Status status = TryConnect();
  const absl::Time deadline = absl::Now() + target_.takeover_patience;
  for (bool first = true;
       IsUnreachable(status) && MayHaveStandby() && absl::Now() < deadline;
       first = false) {
    if (first) {
      target_.events.Warn(
          PrivateWarning("connection", "", "waiting up to ",
                         absl::FormatDuration(target_.takeover_patience),
                         " for a standby to take over: ", status.message()));
    }
    absl::SleepFor(kTakeoverPause);
    status = TryConnect();
  }
  return status;
}

absl::Status CoordinatorConnection::TryConnect() {
  if (client_ != nullptr) return absl::OkStatus();
  Close();
  if (target_.kit_addresses.size() > 1) return ConnectToKit();
  PARLEY_ASSIGN_OR_RETURN(const CoordinatorLocation found,
                          LocateCoordinator(target_.name));
  folder_run_ = found.run;
  const TlsFiles& tls = target_.security.tls;
  if (found.socket_folder.empty() || !tls.empty() || !tls.crl.empty()) {
    return ConnectTo(found.address, target_.security);
  }
  // The folder's path may be too long for a socket, or have characters that
  // gRPC does not accept.
  socket_folder_ =
      open(found.socket_folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (socket_folder_ < 0) return FileError("open", found.socket_folder);
  return ConnectTo(
      absl::StrCat("unix:/proc/self/fd/", socket_folder_, "/", kAdminSocket),
      {});
}

absl::Status CoordinatorConnection::ConnectToKit() {
  std::vector<std::string> errors;
  while (errors.size() < target_.kit_addresses.size()) {
    const absl::Status status = ConnectTo(target_.current(), target_.security);
    if (status.ok()) return absl::OkStatus();
    errors.emplace_back(status.message());
    ++*target_.failovers;
  }
  Close();
  return absl::UnavailableError(absl::StrJoin(errors, "; "));
}

absl::Status CoordinatorConnection::ConnectTo(const std::string& address,
                                              const Security& security) {
  PARLEY_ASSIGN_OR_RETURN(
      client_, AdminClient::Create(address, {.security = security}, timeout_));
  if (!MayHaveStandby()) return absl::OkStatus();
  // A call that cannot be repeated must not go to a leader that is paused.
  absl::Status status = client_->GetStatus().status();
  // A refusal is a response too.
  if (!IsUnreachable(status)) return absl::OkStatus();
  Close();
  return status;
}

void CoordinatorConnection::NoteOutcome(const absl::Status& outcome) {
  has_responded_ = has_responded_ || outcome.ok();
  lost_in_call_ = IsUnreachable(outcome);
  if (lost_in_call_) Disconnect();
}

}  // namespace parley
