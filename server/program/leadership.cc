#include "server/program/leadership.h"

#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/metrics_log.h"
#include "server/host/endpoint.h"
#include "server/run/run_log.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

constexpr absl::Duration kCampaignEvery = absl::Milliseconds(500);
// In the folder of a term whose run is not to be resumed.
constexpr char kEndedFile[] = "/ended";

[[noreturn]] void StepDown(absl::string_view why) {
  LogError("this coordinator no longer leads, and exits: ", why);
  std::_Exit(EXIT_FAILURE);
}

// Returns the latest term if it has ended its run, and otherwise 0.
int64_t EndedTerm(const std::string& folder) {
  const int64_t term = Fence::LatestTerm(folder).value_or(0);
  const std::string path = Fence::FolderOfTerm(folder, term) + kEndedFile;
  return access(path.c_str(), F_OK) == 0 ? term : 0;
}

}  // namespace

Leadership::Leadership(std::string folder, std::unique_ptr<Election> election,
                       ServiceManager* manager)
    : folder_(std::move(folder)),
      election_(std::move(election)),
      beat_(manager, &beat_thread_, [] { return "standing by"; }) {}

Leadership::~Leadership() { done_.Notify(); }

absl::StatusOr<std::unique_ptr<Leadership>> Leadership::Await(
    const std::string& folder, std::unique_ptr<Election> election,
    StopSignals& signals, ServiceManager* manager) {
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
  LogInfo("leading in ", folder, " as its coordinator no. ",
          self->fence_->term());
  self->renewal_thread_.Post([leader = self.get()] { leader->KeepLeading(); });
  PARLEY_RETURN_IF_ERROR(WriteWhenThereIsRoom(
      [&] { return self->DetachPredecessor(); },
      [&] { return signals.Wait(absl::Seconds(1)) == 0; }));
  return self;
}

absl::StatusOr<std::string> Leadership::TryToLead() {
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
    const absl::Status locked = FolderLock::Take(folder_).status();
    if (absl::IsFailedPrecondition(locked))
      return std::string(locked.message());
    PARLEY_RETURN_IF_ERROR(locked);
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
  const std::unique_ptr<Clock> clock = MakeRealClock();
  absl::Time renewed = clock->Now();
  while (!done_.WaitForNotificationWithTimeout(election_->renew_every())) {
    if (starting_) beat_.Beat();
    fence_->Check().IgnoreError();
    const absl::Time asked = clock->Now();
    const absl::StatusOr<std::string> leader = election_->Campaign();
    if (leader.ok() && !leader->empty()) StepDown("the leader is " + *leader);
    if (leader.ok()) {
      renewed = asked;
    } else if (clock->Now() - renewed >= election_->renew_within()) {
      StepDown(leader.status().message());
    } else {
      LogWarning(leader.status().message());
    }
  }
}

absl::Status Leadership::DismissStandbys() const {
  return ReplaceFile(Fence::FolderOfTerm(folder_, fence_->term()) + kEndedFile,
                     "");
}

}  // namespace parley
