#include "client/gossip/checkpoints/resume_point.h"

#include <algorithm>
#include <iterator>

#include "common/wire/peer_checkpoint.h"

namespace parley {

std::optional<ResumePoint> Reconcile(const ResumePoint& own,
                                     const std::vector<int64_t>& rounds,
                                     const v1::PeerHello& hello) {
  const v1::ResumePoint& theirs = hello.resume_point();
  if (!IsPeerCounter(hello.epoch()) || !IsPeerCounter(theirs.round())) {
    return std::nullopt;
  }
  const bool same = hello.epoch() == own.epoch && theirs.round() == own.round;
  const int64_t floor = own.joins_after.value_or(0);
  const ResumePoint joining = {hello.epoch(), theirs.round(),
                               std::max(floor, theirs.oldest())};
  const int64_t oldest = std::max(floor, rounds.empty() ? 0 : rounds.front());
  const int64_t newest = std::max(floor, rounds.empty() ? 0 : rounds.back());
  // Peers of 0.5 and earlier cannot go back, so a peer that has just restarted
  // follows one that is ahead. The maximum makes other such peers do the same.
  if (!hello.has_resume_point()) {
    if (same || newest > own.round || hello.round() < own.round)
      return std::nullopt;
    return ResumePoint{hello.epoch(), 0, kMaxPeerCounter};
  }
  if (newest < theirs.oldest()) {
    if (same && (own.joins_after || theirs.oldest() == kMaxPeerCounter))
      return std::nullopt;
    return joining;
  }
  const bool prevails =
      hello.epoch() > own.epoch ||
      (hello.epoch() == own.epoch && theirs.round() < own.round);
  if (!prevails || theirs.newest() < oldest) return std::nullopt;
  const auto later =
      std::upper_bound(rounds.begin(), rounds.end(), theirs.round());
  if (later == rounds.begin() ||
      *std::prev(later) < std::max(floor, theirs.oldest())) {
    return joining;
  }
  return ResumePoint{hello.epoch(), *std::prev(later)};
}

}  // namespace parley
