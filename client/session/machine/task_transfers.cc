#include "client/session/machine/task_transfers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"

namespace parley::session_internal {
namespace {

bool IsRetryable(const absl::Status& status) {
  return !absl::IsInvalidArgument(status) &&
         !absl::IsFailedPrecondition(status) && !absl::IsOutOfRange(status) &&
         !absl::IsUnimplemented(status);
}

}  // namespace

void TaskTransfers::StartDownload(const v1::TaskId& task) {
  Begin(/*download=*/true);
  step_->Emit(session_effect::StartDownload{current_,
                                            run_->registered().token(), task});
}

void TaskTransfers::StartUpload(const v1::TaskId& task, uint64_t offset) {
  if (offset > attempts_.uploaded) {
    attempts_.uploaded = offset;
    attempts_.refusals = attempts_.cut_uploads = 0;
  }
  Begin(/*download=*/false);
  step_->Emit(session_effect::StartUpload{current_, run_->registered().token(),
                                          offset, task});
}

void TaskTransfers::Begin(bool download) {
  Stop();
  current_ = ++last_number_;
  is_download_ = download;
  chunks_.reset();
  next_check_ = step_->now() + StallTimeout() / 4;
}

void TaskTransfers::Stop() {
  CancelRetry();
  if (std::exchange(current_, 0) == 0) return;
  step_->Emit(session_effect::StopTransfer{});
}

void TaskTransfers::OnDisconnected() {
  if (current_ != 0 && !is_download_) CountCutUpload();
  Stop();
}

TaskTransfers::Outcome TaskTransfers::OnEnded(const absl::Status& status,
                                              const std::string& task) {
  current_ = 0;
  if (status.ok()) {
    attempts_.failures = attempts_.refusals = 0;
    ClearNotice(is_download_);
    return {Outcome::kSucceeded};
  }
  if (const auto refusal = FindProxyRefusal(status.message())) {
    return OnRefused(*refusal, task);
  }
  if (!is_download_ && absl::IsUnavailable(status)) CountCutUpload();
  const std::string failure =
      absl::StrCat(is_download_ ? "download" : "upload", " failed for the ",
                   task, ": ", status.ToString());
  if (absl::IsAborted(status) || absl::IsNotFound(status)) {
    step_->Log(LogLevel::kInfo, failure + "; abandoning the task");
    return {Outcome::kAbandoned};
  }
  if (IsRetryable(status)) return RetryLater(failure);
  if (is_download_) {
    return {Outcome::kFailed,
            absl::StrCat("cannot download the model: ", status.ToString())};
  }
  step_->Log(LogLevel::kWarning, failure);
  return {Outcome::kInterrupted};  // The verdict follows.
}

TaskTransfers::Outcome TaskTransfers::OnRefused(const ProxyRefusal& refusal,
                                                const std::string& task) {
  const std::string text = absl::StrCat(is_download_ ? "download" : "upload",
                                        " refused: ", refusal.ToString());
  const bool is_certain = refusal.http_status != 0;
  const bool is_repeated = ++attempts_.refusals >= kMaxRefusals;
  if (is_certain || is_repeated) SetNotice(text);
  // A download that is reset may have made progress.
  if (is_repeated && (is_certain || !is_download_)) {
    return {Outcome::kFailed, text};
  }
  return RetryLater(absl::StrCat("the ", task, ": ", text));
}

TaskTransfers::Outcome TaskTransfers::RetryLater(const std::string& failure) {
  const absl::Duration delay = step_->Backoff(attempts_.failures++);
  retry_at_ = step_->now() + delay;
  step_->Log(LogLevel::kWarning,
             absl::StrCat(failure, "; retrying in ", SecondsText(delay)));
  return {Outcome::kInterrupted};
}

// The task does not fail, because its result has to survive an outage.
void TaskTransfers::CountCutUpload() {
  if (++attempts_.cut_uploads < kMaxRefusals) return;
  SetNotice(
      "the connection breaks during every upload; look for a proxy or firewall "
      "that limits the size of requests");
}

void TaskTransfers::SetNotice(absl::string_view text) {
  notice_is_of_download_ = is_download_;
  link_->SetSiteNotice(v1::SiteNotice::TRANSFER_REFUSED, text, run_->name());
}

// Downloads usually work while uploads are refused, and prove nothing then.
void TaskTransfers::ClearNotice(bool download) {
  if (download != notice_is_of_download_) return;
  link_->SetSiteNotice(v1::SiteNotice::TRANSFER_REFUSED, "", "");
}

absl::Status TaskTransfers::OnMoved(uint64_t chunks) {
  if (chunks_ != chunks) {
    chunks_ = chunks;
    moved_at_ = step_->now();
  }
  if (step_->now() - moved_at_ < StallTimeout()) return absl::OkStatus();
  Stop();
  return absl::DeadlineExceededError(absl::StrCat(
      "the transfer made no progress for ", SecondsText(StallTimeout())));
}

void TaskTransfers::Poll() {
  if (current_ == 0 || step_->now() < next_check_) return;
  next_check_ = step_->now() + StallTimeout() / 4;
  step_->Emit(session_effect::LookAtTransfer{});
}

absl::Time TaskTransfers::wake_at() const {
  return current_ == 0 ? retry_at_ : next_check_;
}

absl::Duration TaskTransfers::StallTimeout() const {
  return run_->lease() > absl::ZeroDuration() ? kStallLeases * run_->lease()
                                              : absl::InfiniteDuration();
}

}  // namespace parley::session_internal
