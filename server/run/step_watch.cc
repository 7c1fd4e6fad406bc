#include "server/run/step_watch.h"

#include <algorithm>

#include "common/report/site_status.h"

namespace parley {

StepWatch::StepWatch(const v1::RunConfig& config)
    : least_(config.loop().has_stall_seconds()
                 ? absl::Seconds(config.loop().stall_seconds())
                 : absl::Minutes(2)),
      has_deadline_(config.cohort().deadline_seconds() > 0 &&
                    !config.loop().has_stall_seconds()),
      // A site that trains shows that only with each heartbeat.
      longest_(absl::Seconds(config.limits().lease_seconds()) / 3),
      heartbeat_(longest_) {}

void StepWatch::OnWorking(const std::string& site,
                          std::optional<double> position, absl::Time now) {
  const auto known = sites_.find(site);
  if (known != sites_.end() &&
      (!position || position == known->second.position))
    return;
  OnWaiting(site, now);
  sites_[site] = {position, now};
}

void StepWatch::OnWaiting(const std::string& site, absl::Time now) {
  const int64_t hour = absl::ToUnixSeconds(now) / 3600;
  pauses_.erase(pauses_.begin(), pauses_.lower_bound(hour - 24));
  absl::Duration pause = PauseOf(site, now);
  // A long pause of one site alone may be a hang, so it at most doubles the
  // limit.
  if (pause > Limit() && std::ranges::count_if(sites_, [&](const auto& other) {
                           return now - other.second.time > pause / 2;
                         }) < 2) {
    pause = Limit();
  }
  pauses_[hour] = std::max(pauses_[hour], pause);
  longest_ = heartbeat_;
  for (const auto& [when, pause] : pauses_)
    longest_ = std::max(longest_, pause);
  Forget(site);
}

absl::Duration StepWatch::PauseOf(const std::string& site,
                                  absl::Time now) const {
  const auto known = sites_.find(site);
  return known == sites_.end() ? absl::ZeroDuration()
                               : now - known->second.time;
}

bool StepWatch::HasStalled(const std::string& site, absl::Time now) const {
  return !has_deadline_ && PauseOf(site, now) > Limit();
}

std::optional<std::string> StepWatch::Silence(const std::string& site,
                                              absl::Time now) const {
  const absl::Duration pause = PauseOf(site, now);
  if (pause <= std::max(least_ / 4, std::min(longest_, least_) + heartbeat_))
    return std::nullopt;
  return absl::FormatTime("no step since %Y-%m-%d %H:%M:%S UTC", now - pause,
                          absl::UTCTimeZone());
}

void StepWatch::Describe(absl::Time now, v1::RunStatus& status) const {
  for (const auto& [site, step] : sites_) {
    const std::optional<std::string> silence = Silence(site, now);
    if (!silence) continue;
    auto& rows = *status.mutable_client();
    const auto found = std::ranges::find(rows, site, &v1::ClientStatus::name);
    v1::ClientStatus& row = found == rows.end() ? *rows.Add() : *found;
    row.set_name(site);
    row.set_state(kSiteStalled);
    row.set_reason(*silence);
    row.mutable_cause()->set_code(v1::Cause::OTHER);
  }
}

}  // namespace parley
