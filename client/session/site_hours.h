// The hours during which a site trains (Site.hours).
#ifndef PARLEY_CLIENT_SESSION_SITE_HOURS_H_
#define PARLEY_CLIENT_SESSION_SITE_HOURS_H_

#include <bitset>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "parley/v1/site.pb.h"

namespace parley {

class Complaints;

// A weekly schedule in a time zone. It reads no clock.
class TrainingHours {
 public:
  // A site that trains at all times.
  TrainingHours() { open_.set(); }
  // Omits any invalid range, and reports it to `complaints` if that is not
  // null.
  explicit TrainingHours(const v1::Site& site,
                         Complaints* complaints = nullptr);

  // Returns when the site trains again, or nullopt if it trains at `time`.
  std::optional<absl::Time> ClosedUntil(absl::Time time) const;
  // Formats a time in the site's zone, as "Mon 2026-12-28 19:00 CET".
  std::string Format(absl::Time time) const;

 private:
  static constexpr int kMinutesPerDay = 24 * 60;
  static constexpr int kMinutesPerWeek = 7 * kMinutesPerDay;

  void Add(const v1::SiteHours& range, const std::string& path,
           Complaints& complaints);
  void UseMachineZone(Complaints& complaints);
  bool IsOpen(absl::Time time) const;

  std::bitset<kMinutesPerWeek> open_;  // By minute, from Monday at 00:00.
  // If it is not set, TZ holds a POSIX rule, which the C library applies.
  std::optional<absl::TimeZone> zone_ = absl::UTCTimeZone();
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SITE_HOURS_H_
