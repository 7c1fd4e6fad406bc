#include "server/program/watchdog.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"

namespace parley {

Watchdog::Scope::Scope(Watchdog* watchdog, Kind kind, const char* name)
    : watchdog_(watchdog), kind_(kind), name_(name) {
  if (watchdog_ == nullptr) return;
  PARLEY_CHECK(pthread_getcpuclockid(pthread_self(), &cpu_clock_) == 0);
  MutexLock lock(watchdog_->mu_);
  watchdog_->scopes_.push_front(this);
}

Watchdog::Scope::~Scope() {
  if (watchdog_ == nullptr) return;
  MutexLock lock(watchdog_->mu_);
  watchdog_->scopes_.remove(this);
}

absl::Status Watchdog::Tick(absl::Duration elapsed) {
  MutexLock lock(mu_);
  absl::Duration oldest_computation;
  for (Scope* const scope : scopes_) {
    scope->age_ += elapsed;
    scope->idle_ += elapsed;
    if (scope->kind_ == kBrief) continue;
    timespec used = {};
    PARLEY_CHECK(clock_gettime(scope->cpu_clock_, &used) == 0);
    const absl::Duration cpu_time = absl::DurationFromTimespec(used);
    if (std::exchange(scope->cpu_time_, cpu_time) == cpu_time) continue;
    scope->idle_ = scope->stalled_ = absl::ZeroDuration();
    oldest_computation = std::max(oldest_computation, scope->age_);
  }
  for (Scope* const scope : scopes_) {
    // A thread is not waiting for work that began after it was blocked.
    if (scope->kind_ == kBrief || scope->idle_ > oldest_computation) {
      scope->stalled_ += elapsed;
    }
    if (scope->stalled_ < limit_) continue;
    return absl::DeadlineExceededError(absl::StrCat(
        scope->name_, " has hung for ", absl::FormatDuration(limit_)));
  }
  return absl::OkStatus();
}

void WatchedPool::Post(Closure f) {
  if (watchdog_ == nullptr) return pool_.Post(std::move(f));
  pool_.Post([this, f = std::move(f)]() mutable {
    const Watchdog::Scope scope(watchdog_, kind_, name_);
    std::move(f)();
  });
}

}  // namespace parley
