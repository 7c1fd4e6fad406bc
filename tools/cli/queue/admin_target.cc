#include "tools/cli/queue/admin_target.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/files/file_io.h"
#include "common/report/run_status.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/renewal_time.h"
#include "server/host/endpoint.h"
#include "server/host/queue_folder.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/consortium_folder.h"
#include "tools/cli/local/progress.h"
#include "tools/cli/local/run_folder.h"

namespace parley {

absl::StatusOr<std::optional<v1::RunStatus>> FinalStatusOf(
    const std::string& target) {
  absl::StatusOr<v1::RunStatus> status = ReadFinalStatus(target);
  if (status.ok()) return std::optional(*std::move(status));
  if (absl::IsInvalidArgument(status.status())) return status.status();
  return std::nullopt;
}

std::string FormatEnd(const v1::RunStatus& status) {
  return absl::StrCat("run ", status.run(), " ",
                      absl::AsciiStrToLower(v1::RunState_Name(status.state())),
                      status.detail().empty() ? "" : ": ",
                      VisibleText(status.detail()));
}

namespace {

// Empty where the folder has no socket for us. By its descriptor, which stays
// open: a path may be too long for a socket, or have characters that gRPC does
// not take.
std::string SocketIn(const std::string& folder) {
  const int fd = open(folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return "";
  if (faccessat(fd, kAdminSocket, W_OK, 0) == 0) {
    return absl::StrCat("unix:/proc/self/fd/", fd, "/", kAdminSocket);
  }
  close(fd);
  return "";
}

struct QueuedRun {
  std::string queue;  // its folder; empty: none has the run
  std::string name;
};

// The run in `target` that is not over, as a queue has it.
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

// What goes on with the queue in the folder.
std::string QueueCommand(const std::string& folder) {
  const std::string parent = FullPath(folder + "/..");
  if (IsPresent(parent + kServeSettings)) {
    return "parley serve " + ShellWord(parent);
  }
  const absl::StatusOr<Endpoint> before = ReadEndpoint(folder);
  return absl::StrCat("parley-server --queue --dir ", ShellWord(folder),
                      before.ok() ? before->Flags() : "");
}

// Returns the kit with which this user has joined, if `target` is empty or is
// that kit's coordinator. Otherwise the result is empty.
std::string JoinedKitFor(const std::string& target) {
  const std::string folder = PersonalFolder();
  std::string path = folder + kMemberKit;
  if (folder.empty() || !IsPresent(path)) return "";
  if (target.empty()) return path;
  const absl::StatusOr<Kit> kit = ReadKit(path);
  return kit.ok() && std::ranges::count(kit->servers, target) > 0 ? path : "";
}

// A refusal is a response too.
bool Responds(const std::string& address, const Security& security) {
  const auto client = AdminClient::Create(address, {.security = security});
  if (!client.ok()) return false;
  const absl::Status status = (*client)->GetStatus().status();
  return !absl::IsUnavailable(status) && !absl::IsDeadlineExceeded(status);
}

}  // namespace

absl::StatusOr<AdminTarget> TargetOf(const std::string& target) {
  std::error_code error;
  if (!std::filesystem::is_directory(target, error)) {
    if (absl::StrContains(target, ':')) return AdminTarget{target, ""};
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
      absl::StatusOr<AdminTarget> found = TargetOf(queued.queue);
      if (found.ok()) {
        found->run = queued.name;
        return found;
      }
      return absl::FailedPreconditionError(
          absl::StrCat("the run in ", target,
                       " has not started yet: ", found.status().message()));
    }
    return absl::NotFoundError(
        absl::StrCat("there is no run in ", target, "; see parley ls"));
  }
  std::ifstream file(absl::StrCat(target, "/", kAddressFile));
  AdminTarget found;
  const auto recorded = ReadRecordedRun(target);
  if (recorded.ok()) found.run = recorded->opened.run();
  if (IsRunning(target) && std::getline(file, found.address) &&
      !found.address.empty()) {
    found.socket = SocketIn(target);
    if (found.socket.empty() && !queued.queue.empty()) {
      found.socket = SocketIn(queued.queue);
    }
    return found;
  }
  // A running queue answers for a run that is starting or waits to be resumed.
  if (!queued.queue.empty()) {
    if (absl::StatusOr<AdminTarget> host = TargetOf(queued.queue); host.ok()) {
      host->run = queued.name;
      return host;
    }
  }
  if (queue) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the queue in ", target,
        " is not being served by a running coordinator; resume it with: ",
        QueueCommand(target)));
  }
  // `parley run` has taken its clients with it.
  const bool local =
      std::filesystem::exists(absl::StrCat(target, "/", kServerLog), error);
  if (local && recorded.ok() && recorded->membership) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the gossip run in ", target,
        " was interrupted, and its models are gone with its peers"));
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "the run in ", target,
      " was interrupted: its coordinator is not running; resume it with: ",
      queued.queue.empty()
          ? absl::StrCat(local ? "parley run" : "parley-server",
                         " --resume --dir ", ShellWord(target))
          : QueueCommand(queued.queue)));
}

void AddRunFlag(Flags& flags, std::string* run) {
  flags.Add("run", run, "NAME",
            "Run to select if the coordinator has several. Default: the\n"
            "oldest active run, or else the next in the queue.");
}

void AddSecurityFlags(Flags& flags, Security* security) {
  flags.Add("kit", &security->tls.kit, "FILE",
            "Credentials file from `parley certs kit`. Replaces\n"
            "--tls-ca, --tls-cert and --tls-key, and provides the\n"
            "coordinator's address if none is given. Default: the\n"
            "credentials from `parley join`, for their coordinator.");
  flags.Add("tls-ca", &security->tls.ca, "FILE",
            "CA certificates for verifying the coordinator (PEM).");
  flags.Add("tls-cert", &security->tls.cert, "FILE",
            "Your certificate, if the coordinator requires one.");
  flags.Add("tls-key", &security->tls.key, "FILE",
            "Private key for --tls-cert, or for a kit that has none.");
  flags.Add("tls-crl", &security->tls.crl, "FILE",
            "Revocation lists to check the coordinator against (PEM).");
  flags.Add("insecure", &security->allow_insecure, "",
            "Allow unencrypted connections to other machines.");
}

absl::StatusOr<std::string> TargetOrKit(const std::string& named,
                                        Security& security) {
  const std::string given = !named.empty() && IsPresent(named + kServeSettings)
                                ? named + kServeQueue
                                : named;
  TlsFiles& tls = security.tls;
  if (tls.empty() && !security.allow_insecure) tls.kit = JoinedKitFor(given);
  if (tls.kit.empty()) return given;
  if (!tls.ca.empty() || !tls.cert.empty()) {
    return absl::InvalidArgumentError(
        "--kit cannot be combined with --tls-ca or --tls-cert: the kit already "
        "contains those files");
  }
  PARLEY_ASSIGN_OR_RETURN(const auto keys, LatestKeys(tls));
  if (IsRenewalDue(keys->cert, absl::Now())) {
    if (const absl::Status renewed = RefreshKit(tls); !renewed.ok()) {
      absl::FPrintF(stderr, "warning: cannot renew the certificate: %s\n",
                    renewed.message());
    }
  }
  if (!given.empty()) return given;
  PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(tls.kit));
  if (kit.servers.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--kit ", tls.kit, " names no coordinator; specify HOST:PORT"));
  }
  if (kit.servers.size() > 1) {
    for (const std::string& server : kit.servers) {
      if (Responds(server, security)) return server;
    }
  }
  return kit.servers.front();
}

absl::StatusOr<std::string> TargetArgument(const Flags& flags,
                                           Security& security,
                                           absl::string_view usage,
                                           size_t others) {
  const std::vector<std::string>& arguments = flags.arguments();
  if (arguments.size() > others) return TargetOrKit(arguments[0], security);
  absl::StatusOr<std::string> target = TargetOrKit("", security);
  if (!target.ok() || !target->empty()) return target;
  return absl::InvalidArgumentError(absl::StrCat("missing argument: ", usage));
}

absl::StatusOr<std::unique_ptr<AdminClient>> ConnectTo(
    const std::string& target, const Security& security, std::string* run) {
  PARLEY_ASSIGN_OR_RETURN(const AdminTarget found, TargetOf(target));
  if (run->empty()) *run = found.run;
  if (!found.socket.empty() && security.tls.empty() &&
      security.tls.crl.empty()) {
    return AdminClient::Create(found.socket, {});
  }
  return AdminClient::Create(found.address, {.security = security});
}

absl::StatusOr<v1::RunStatus> ShowRun(AdminClient& client,
                                      const std::string& run, bool json) {
  v1::RunStatus last;
  ProgressPrinter printer(stdout);
  const auto show = [&](const v1::RunStatus& status) {
    last = status;
    if (json) {
      absl::PrintF("%s\n", StatusLine(status));
      std::fflush(stdout);
    } else {
      printer.Update(status);
    }
    return !HasEnded(status.state());
  };
  const absl::Status watched = client.Watch(run, show);
  // A coordinator that has responded was not unreachable.
  if (last.run().empty() || !absl::IsUnavailable(watched)) {
    PARLEY_RETURN_IF_ERROR(watched);
  }
  if (HasEnded(last.state())) return last;
  return absl::UnavailableError(
      "the coordinator disconnected before the run ended; check that it is "
      "still running");
}

int ReportEnd(const absl::StatusOr<v1::RunStatus>& last, bool json) {
  if (!last.ok()) return Complain(last.status());
  if (!json) absl::PrintF("%s\n", FormatEnd(*last));
  if (last->state() == v1::FINISHED) return kExitOk;
  return last->state() == v1::STOPPED ? kExitStopped : kExitFailed;
}

}  // namespace parley
