#include "common/rpc/relay/tunnel.h"

#include <utility>

namespace parley {

bool Tunnel::CanWrite() const {
  return !has_unsent() && outgoing_.size() < kWindowSegments &&
         written_ - acknowledged_ + kSegmentBytes <= kWindowBytes;
}

void Tunnel::Write(std::string bytes) {
  written_ += bytes.size();
  outgoing_.push_back(std::move(bytes));
}

absl::string_view Tunnel::Peek() const {
  if (incoming_.empty()) return {};
  return absl::string_view(incoming_.front()).substr(consumed_of_first_);
}

void Tunnel::Consume(size_t bytes) {
  consumed_of_first_ += bytes;
  if (!Peek().empty() || incoming_.empty()) return;
  consumed_ += std::exchange(consumed_of_first_, 0);
  incoming_.pop_front();
  if (consumed_ - reported_ >= 2 * kSegmentBytes) is_due_ = true;
}

std::optional<v1::RelaySegment> Tunnel::Next(bool may_have_data) {
  const bool has_data = may_have_data && has_unsent();
  if (!std::exchange(is_due_, false) && !has_data) return std::nullopt;
  v1::RelaySegment segment;
  segment.set_offset(sent_);
  segment.set_acknowledged(reported_ = consumed_);
  segment.set_attempt(attempt_);
  segment.set_failed_attempt(failed_attempt_);
  if (has_data) segment.set_data(outgoing_[next_++]);
  sent_ += segment.data().size();
  return segment;
}

absl::Status Tunnel::Receive(v1::RelaySegment segment) {
  const size_t size = segment.data().size();
  const bool is_next = size > 0 && segment.offset() == received_;
  if (segment.acknowledged() > written_ ||
      (is_next && (received_ - consumed_ + size > kWindowBytes ||
                   incoming_.size() == kWindowSegments))) {
    return absl::InvalidArgumentError(
        "protocol error: a relayed segment is outside the window");
  }
  while (!outgoing_.empty() &&
         acknowledged_ + outgoing_.front().size() <= segment.acknowledged()) {
    acknowledged_ += outgoing_.front().size();
    outgoing_.pop_front();
    if (next_ > 0) --next_;
  }
  if (segment.failed_attempt() == attempt_) {
    ++attempt_;
    next_ = 0;
  }
  if (next_ == 0) sent_ = acknowledged_;

  if (is_next) {
    received_ += size;
    incoming_.push_back(std::move(*segment.mutable_data()));
  } else if (segment.offset() > received_ &&
             segment.attempt() > failed_attempt_) {
    failed_attempt_ = segment.attempt();
    is_due_ = true;
  }
  return absl::OkStatus();
}

}  // namespace parley
