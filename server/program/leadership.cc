#include "server/program/leadership.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <thread>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/metrics_log.h"
#include "common/rpc/listener.h"
#include "server/host/endpoint.h"
#include "server/run/run_log.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

constexpr absl::Duration kCampaignEvery = absl::Milliseconds(500);
constexpr absl::Duration kCheckFenceEvery = absl::Seconds(2);
// Work may hang for this many durations of the election. A disk that is merely
// slow would be no faster for the successor.
constexpr int kDurationsUntilHung = 4;
// In the folder of a term whose run is not to be resumed.
constexpr char kEndedFile[] = "/ended";

[[noreturn]] void StepDown(absl::string_view why) {
  // The log may be what hangs.
  std::thread([] {
    absl::SleepFor(absl::Seconds(1));
    std::_Exit(EXIT_FAILURE);
  }).detach();
  LogError("this coordinator no longer leads, and exits: ", why);
  std::_Exit(EXIT_FAILURE);
}

// Returns the latest term if it has ended its run, and otherwise 0.
int64_t EndedTerm(const std::string& folder) {
  const int64_t term = Fence::LatestTerm(folder).value_or(0);
  const std::string path = Fence::FolderOfTerm(folder, term) + kEndedFile;
  return access(path.c_str(), F_OK) == 0 ? term : 0;
}

// Is the process's disk while it exists.
class WatchedDisk final : public Disk {
 public:
  explicit WatchedDisk(Watchdog* watchdog) : watchdog_(watchdog) {
    SetDisk(this);
  }
  ~WatchedDisk() override { SetDisk(nullptr); }
  WatchedDisk(const WatchedDisk&) = delete;
  WatchedDisk& operator=(const WatchedDisk&) = delete;

  int Open(const std::string& path, int flags) override {
    const Watchdog::Scope scope(watchdog_, Watchdog::kBrief, "opening a file");
    return Disk::Open(path, flags);
  }
  ssize_t Write(int fd, const char* data, size_t bytes) override {
    const Watchdog::Scope scope(watchdog_, Watchdog::kBrief, "writing a file");
    return Disk::Write(fd, data, bytes);
  }
  int Sync(int fd) override {
    const Watchdog::Scope scope(watchdog_, Watchdog::kBrief, "syncing a file");
    return Disk::Sync(fd);
  }
  int Rename(const std::string& from, const std::string& to) override {
    const Watchdog::Scope scope(watchdog_, Watchdog::kBrief, "renaming a file");
    return Disk::Rename(from, to);
  }

 private:
  Watchdog* const watchdog_;
};

// Returns the process that listens on the folder's admin socket, or 0 if there
// is none on this machine and in this PID namespace. Unlike a process ID in a
// file, the kernel's answer cannot be out of date.
pid_t OwnerOfAdminSocket(const std::string& folder) {
  const int file = open(absl::StrCat(folder, "/", kAdminSocket).c_str(),
                        O_PATH | O_NOFOLLOW | O_CLOEXEC);
  if (file < 0) return 0;
  sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = {}};
  absl::StrCat("/proc/self/fd/", file)
      .copy(address.sun_path, sizeof(address.sun_path) - 1);
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  ucred owner = {};
  socklen_t size = sizeof(owner);
  if (fd >= 0 && connect(fd, reinterpret_cast<sockaddr*>(&address),
                         sizeof(address)) == 0) {
    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &owner, &size);
  }
  if (fd >= 0) close(fd);
  close(file);
  return owner.pid == getpid() ? 0 : owner.pid;
}

// A paused predecessor keeps its ports. If one stays in use, that is reported
// when the coordinator starts to listen.
void FreeAddresses(const std::string& folder, const Fence& fence,
                   const std::vector<std::string>& addresses) {
  const auto are_free = [&] {
    return std::ranges::all_of(addresses, [](const std::string& address) {
      return address.empty() || Listener::Open({address}, 0).ok();
    });
  };
  if (are_free()) return;
  const pid_t deposed = OwnerOfAdminSocket(folder);
  // The check shows that the socket was not that of a successor.
  if (deposed <= 0 || !fence.Check().ok() || kill(deposed, SIGKILL) != 0)
    return;
  LogWarning("killed the deposed coordinator, process ", deposed,
             ", to free its ports");
  for (int attempt = 0; attempt < 100 && !are_free(); ++attempt) {
    absl::SleepFor(absl::Milliseconds(100));
  }
}

}  // namespace

Leadership::Leadership(std::string folder, std::unique_ptr<Election> election,
                       ServiceManager* manager)
    : folder_(std::move(folder)),
      election_(std::move(election)),
      watchdog_(kDurationsUntilHung * election_->duration()),
      beat_(manager, &beat_thread_, [] { return "standing by"; }) {}

Leadership::~Leadership() { done_.Notify(); }

absl::StatusOr<std::unique_ptr<Leadership>> Leadership::Await(
    const std::string& folder, std::unique_ptr<Election> election,
    StopSignals& signals, ServiceManager* manager,
    const std::vector<std::string>& addresses) {
  auto self =
      absl::WrapUnique(new Leadership(folder, std::move(election), manager));
  self->ended_before_ = EndedTerm(folder);
  for (std::string logged; self->fence_ == nullptr; self->beat_.Beat()) {
    const absl::StatusOr<std::string> leader = self->TryToLead();
    if (absl::IsCancelled(leader.status())) {
      LogInfo(leader.status().message());
      return nullptr;
    }
    if (!leader.ok() && !absl::IsUnavailable(leader.status()) &&
        !absl::IsAborted(leader.status()) && !IsDiskFull(leader.status())) {
      return leader.status();
    }
    if (self->fence_ != nullptr) break;
    const std::string text =
        leader.ok() ? "standing by for " + *leader
                    : absl::StrCat("standing by: ", leader.status().message());
    if (std::exchange(logged, text) != text) LogInfo(text);
    if (signals.Wait(kCampaignEvery) != 0) return nullptr;
  }
  self->disk_ = std::make_unique<WatchedDisk>(&self->watchdog_);
  self->caller_.emplace(&self->watchdog_, Watchdog::kLong, "the takeover");
  self->threads_.Post([leader = self.get()] { leader->KeepLeading(); });
  self->threads_.Post([leader = self.get()] { leader->KeepWatching(); });
  LogInfo("leading in ", folder, " as its coordinator no. ",
          self->fence_->term());
  FreeAddresses(folder, *self->fence_, addresses);
  PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
      [&] { return self->DetachPredecessor(); },
      [&] { return signals.Wait(absl::Seconds(1)) == 0; }));
  return self;
}

absl::StatusOr<std::string> Leadership::TryToLead() {
  if (candidacy_ == nullptr) {
    PARLEY_ASSIGN_OR_RETURN(candidacy_, Candidacy::Create(folder_));
  }
  next_renewal_ = clock_->Now() + election_->renew_every();
  // This is read first, so a candidate that is paused after its victory does
  // not depose the next winner.
  PARLEY_ASSIGN_OR_RETURN(const int64_t latest, Fence::LatestTerm(folder_));
  const absl::StatusOr<std::string> leader = election_->Campaign();
  if (EndedTerm(folder_) > ended_before_) {
    return absl::CancelledError(
        "the leading coordinator has ended the run, so its standby exits");
  }
  if (!leader.ok() || !leader->empty()) return leader;
  // A coordinator without --standby has no Fence, so it has to exit first.
  if (FolderLock::TermOfOwner(folder_) == 0) {
    if (std::string holder = FolderLock::Holder(folder_); !holder.empty()) {
      return holder;
    }
  }
  PARLEY_ASSIGN_OR_RETURN(fence_, Fence::Create(folder_, latest + 1, [] {
                            StepDown("another one has taken over its folder");
                          }));
  return "";
}

absl::Status Leadership::DetachPredecessor() const {
  if (fence_->term() == 1) return absl::OkStatus();
  // A paused coordinator still listens on its socket.
  RemoveFile(absl::StrCat(folder_, "/", kAdminSocket)).IgnoreError();
  return fence_->DetachFiles({kJournalFile, kMetricsFile, kLogFile},
                             kStatusFile);
}

void Leadership::KeepLeading() {
  // A timer enforces the deadline, since a renewal may hang.
  const absl::Duration limit = election_->renew_within();
  std::optional<TimerId> deadline;
  const auto extend_deadline = [&] {
    if (limit == absl::InfiniteDuration()) return;
    if (deadline) clock_->Cancel(*deadline);
    deadline = clock_->RunAt(clock_->Now() + limit, [this, limit] {
      if (done_.HasBeenNotified()) return;
      StepDown("it could not renew its Lease for " +
               absl::FormatDuration(absl::Trunc(limit, absl::Milliseconds(1))));
    });
  };
  extend_deadline();
  absl::Status logged;
  while (!done_.WaitForNotificationWithTimeout(
      std::min(next_renewal_ - clock_->Now(), kCheckFenceEvery))) {
    const Watchdog::Scope scope(&watchdog_, Watchdog::kBrief, "the election");
    if (starting_) beat_.Beat();
    fence_->Check().IgnoreError();
    const absl::Time asked = clock_->Now();
    if (asked < next_renewal_) continue;
    const absl::StatusOr<std::string> leader = election_->Campaign();
    if (leader.ok() && !leader->empty()) StepDown("the leader is " + *leader);
    if (leader.ok()) {
      extend_deadline();
    } else if (leader.status() != logged) {
      LogWarning(leader.status().message());
    }
    logged = leader.status();
    next_renewal_ = asked + election_->renew_every() / (leader.ok() ? 1 : 4);
  }
  if (deadline) clock_->Cancel(*deadline);
}

void Leadership::KeepWatching() {
  const absl::Duration tick = election_->renew_every();
  while (!done_.WaitForNotificationWithTimeout(tick)) {
    const absl::Status status = watchdog_.Tick(tick);
    if (!status.ok()) StepDown(status.message());
  }
}

absl::Status Leadership::DismissStandbys() const {
  return ReplaceFile(Fence::FolderOfTerm(folder_, fence_->term()) + kEndedFile,
                     "");
}

}  // namespace parley
