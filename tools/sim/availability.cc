#include "tools/sim/availability.h"

#include <algorithm>

#include "common/base/random.h"

namespace parley {
namespace {

constexpr absl::Duration kOneDay = absl::Hours(24);

}  // namespace

DailyWindow::DailyWindow(uint64_t seed, int64_t device, double mean_share) {
  Rng rng(seed, "", device, "availability");
  const double spread = std::min(0.9 * mean_share, 1 - mean_share);
  length_ = kOneDay * (mean_share + spread * (2 * rng.Uniform() - 1));
  opens_ = absl::Hours(3 + 5 * rng.Normal()) - length_ / 2;
}

absl::Duration DailyWindow::SinceOpening(absl::Time time) const {
  const absl::Duration since = time - absl::UnixEpoch() - opens_;
  return since - absl::Floor(since, kOneDay);
}

absl::Time DailyWindow::NextAvailable(absl::Time time) const {
  const absl::Duration since = SinceOpening(time);
  return since < length_ ? time : time + (kOneDay - since);
}

absl::Time DailyWindow::AvailableUntil(absl::Time time) const {
  return length_ >= kOneDay ? absl::InfiniteFuture()
                            : time + (length_ - SinceOpening(time));
}

}  // namespace parley
