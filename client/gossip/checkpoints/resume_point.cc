#include "client/gossip/checkpoints/resume_point.h"

#include <algorithm>
#include <iterator>

#include "common/wire/peer_checkpoint.h"

namespace parley {

std::optional<ResumePoint> Reconcile(const ResumePoint& own,
                                     const std::vector<int64_t>& rounds,
                                     const v1::PeerHello& hello) {
  const v1::ResumePoint& theirs = hello.resume_point();
  if (!hello.has_resume_point() || !IsPeerCounter(hello.epoch()) ||
      !IsPeerCounter(theirs.round())) {
    return std::nullopt;
  }
  const bool same = hello.epoch() == own.epoch && theirs.round() == own.round;
  const int64_t floor = own.joins_after.value_or(0);
  const ResumePoint joining = {hello.epoch(), theirs.round(),
                               std::max(floor, theirs.oldest())};
  const int64_t oldest = std::max(floor, rounds.empty() ? 0 : rounds.front());
  const int64_t newest = std::max(floor, rounds.empty() ? 0 : rounds.back());
  if (newest < theirs.oldest()) {
    if (same && own.joins_after) return std::nullopt;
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
