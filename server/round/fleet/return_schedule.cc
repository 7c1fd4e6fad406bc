#include "server/round/fleet/return_schedule.h"

#include <algorithm>
#include <utility>

namespace parley {
namespace {

// The assumed length of a round, until one has ended.
constexpr absl::Duration kFirstRoundTime = absl::Seconds(10);
// However quick rounds are, at most 1,000 returns are booked for each second.
constexpr absl::Duration kMinSpacing = absl::Milliseconds(1);

}  // namespace

ReturnSchedule::ReturnSchedule(absl::Duration longest, int32_t cohort,
                               Rng jitter)
    : longest_(std::max(longest, absl::Milliseconds(10))),
      cohort_(cohort),
      jitter_(jitter),
      per_device_(std::min(longest_, kFirstRoundTime) / cohort) {}

void ReturnSchedule::OnRoundEnded(absl::Time now, int32_t released) {
  const absl::Time begun = std::exchange(begun_at_, absl::InfiniteFuture());
  if (released == 0 || begun > now) return;
  per_device_ = (per_device_ + (now - begun) / released) / 2;
}

absl::Duration ReturnSchedule::Book(absl::Time now) {
  // A round that is taking longer than the earlier ones slows the returns.
  const absl::Duration per_device =
      std::max(per_device_, (now - begun_at_) / cohort_);
  const absl::Time slot = std::max(booked_until_, now) +
                          std::max(per_device / kSurplus, kMinSpacing);
  if (slot - now > longest_) return Postpone();
  booked_until_ = slot;
  const absl::Duration shortest = std::min(longest_, absl::Seconds(1));
  return std::max(slot - now, shortest) * (1 - 0.25 * jitter_.Uniform());
}

absl::Duration ReturnSchedule::Postpone() {
  return longest_ * (1 - 0.5 * jitter_.Uniform());
}

}  // namespace parley
