#include "client/session/machine/join_request.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"

namespace parley::session_internal {

void JoinRequest::Exclude(const std::string& run) {
  if (message_.except_runs_size() >= kMaxExceptRuns) {
    message_.mutable_except_runs()->DeleteSubrange(0, 1);
  }
  message_.add_except_runs(run);
}

void JoinRequest::ForgetRefusals() {
  if (!other_runs_) return;
  message_.mutable_except_runs()->Assign(other_runs_->begin(),
                                         other_runs_->end());
}

bool JoinRequest::MaybeRetry(bool waiting) {
  if (!waiting || retry_runs_.empty()) {
    retry_at_ = absl::InfiniteFuture();
    return false;
  }
  retry_at_ = std::min(retry_at_, step_->now() + kRetryAfter);
  if (step_->now() < retry_at_) return false;
  retry_at_ = absl::InfiniteFuture();
  auto& excluded = *message_.mutable_except_runs();
  for (const std::string& run : std::exchange(retry_runs_, {})) {
    step_->Log(LogLevel::kInfo, absl::StrCat("trying again to join run ", run));
    excluded.erase(std::remove(excluded.begin(), excluded.end(), run),
                   excluded.end());
  }
  return true;
}

}  // namespace parley::session_internal
