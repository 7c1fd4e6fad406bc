#include "client/session/machine/peer_outbox.h"

#include <utility>

namespace parley {

void PeerOutbox::Add(v1::PeerReport report) {
  // The peer is blocked, so this report skips the rate limit.
  if (report.awaits_verdict()) not_before_ = absl::InfinitePast();
  reports_.push_back(std::move(report));
  if (reports_.size() <= kMaxReports) return;
  if (taken_at_.empty()) ++dropped_;
  DropOldest();
}

void PeerOutbox::DropOldest() {
  reports_.pop_front();
  if (!taken_at_.empty()) taken_at_.pop_front();
  if (sent_ > 0) --sent_;
}

void PeerOutbox::Taken(int64_t round, absl::Time now) {
  while (taken_at_.size() < sent_ &&
         reports_[taken_at_.size()].round() <= round)
    taken_at_.push_back(now);
  while (!taken_at_.empty() && taken_at_.front() + kSyncTime <= now)
    DropOldest();
}

void PeerOutbox::Clear() {
  reports_.clear();
  done_.reset();
  Restart();
}

void PeerOutbox::Restart() {
  sent_ = 0;
  taken_at_.clear();
  done_sent_ = false;
  not_before_ = absl::InfinitePast();
}

std::optional<v1::ClientMessage> PeerOutbox::Next(absl::Time now) {
  if (now < next_at()) return std::nullopt;
  v1::ClientMessage message;
  if (sent_ < reports_.size()) {
    v1::PeerReports& batch = *message.mutable_peer_reports();
    size_t bytes = 0;
    while (sent_ < reports_.size() && batch.report_size() < kMaxBatch &&
           bytes < kMaxBytes) {
      *batch.add_report() = reports_[sent_++];
      bytes += batch.report().rbegin()->ByteSizeLong();
    }
    not_before_ = now + (bytes < kMaxBytes ? kPause : kShortPause);
  } else {
    *message.mutable_peer_done() = *done_;
    done_sent_ = true;
  }
  return message;
}

absl::Time PeerOutbox::next_at() const {
  if (sent_ < reports_.size()) return not_before_;
  if (done_ && !done_sent_) return absl::InfinitePast();
  return absl::InfiniteFuture();
}

}  // namespace parley
