#include "server/run/progress_watch.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

// Members recover from most faults by themselves, and going back after two
// periods must not interrupt that. It takes them a lease to notice a fault, and
// gossip peers wait for up to four edge timeouts.
absl::Duration ShortestPeriod(const v1::RunConfig& config) {
  const absl::Duration lease = std::max(
      absl::Seconds(config.limits().lease_seconds()), absl::Seconds(20));
  return std::max(
      lease, lease / 2 + 2 * absl::Seconds(config.gossip().edge_seconds()));
}

}  // namespace

ProgressWatch::ProgressWatch(const v1::RunConfig& config)
    : shortest_period_(ShortestPeriod(config)),
      limit_(config.limits().has_unfit_seconds()
                 ? absl::Seconds(config.limits().unfit_seconds())
                 : absl::InfiniteDuration()) {}

void ProgressWatch::OnPosition(int64_t position, absl::Time now) {
  if (position <= position_) return;
  if (position_ >= 0 && periods_ == 0) round_time_ = now - advanced_at_;
  position_ = position;
  advanced_at_ = idle_since_ = now;
  idle_ = absl::ZeroDuration();
  periods_ = 0;
}

// Long rounds have long pauses, for example while a large model is written.
absl::Duration ProgressWatch::Period() const {
  return std::max(shortest_period_, std::min(round_time_, absl::Minutes(10)));
}

ProgressWatch::Action ProgressWatch::Poll(absl::Time now) {
  if (now < idle_since_ + Period()) return Action::kNone;
  idle_ += now - std::exchange(idle_since_, now);
  ++periods_;
  if (idle_ >= limit_) return Action::kGiveUp;
  return periods_ % 2 == 1 ? Action::kRemind : Action::kGoBack;
}

std::string ProgressWatch::Describe(absl::Time now) const {
  return absl::StrCat(
      "no progress for ",
      absl::FormatDuration(absl::Trunc(now - advanced_at_, absl::Seconds(1))));
}

}  // namespace parley
