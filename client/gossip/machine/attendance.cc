#include "client/gossip/machine/attendance.h"

#include <algorithm>

namespace parley::gossip_parts {

void Attendance::OnRoundBegun() {
  if (!context_.options.trained_rounds) return;
  const int64_t past =
      std::min(context_.round() - 1, context_.rounds.training_rounds());
  v1::PeerAbsences own;
  (*own.mutable_missed_rounds())[context_.epoch.self()] =
      past - *context_.options.trained_rounds - begun_rounds_++;
  Merge(own);
}

void Attendance::OnLinkUp(int peer) {
  if (message_.has_absences()) links_.Send(peer, message_);
}

void Attendance::Merge(const v1::PeerAbsences& received) {
  bool is_news = false;
  for (const auto& [peer, missed] : received.missed_rounds()) {
    if (peer < 0 || peer >= context_.epoch.peers() || missed <= 0) continue;
    int64_t& known =
        (*message_.mutable_absences()->mutable_missed_rounds())[peer];
    is_news |= missed > known;
    known = std::max(known, missed);
  }
  if (!is_news) return;
  for (const auto& [peer, n] : links_.all()) links_.Send(peer, message_);
}

}  // namespace parley::gossip_parts
