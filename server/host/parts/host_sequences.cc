#include "server/host/parts/host_sequences.h"

#include <utility>

namespace parley {

void HostSequences::PostSetup(Closure f) {
  MutexLock lock(mu_);
  if (!closed_) setup_.Post(std::move(f));
}

void HostSequences::RetryLater(Closure f) {
  control_.Post([this, f = std::move(f)]() mutable {
    retries_.push_back(std::move(f));
    if (retry_timer_.pending()) return;
    retry_timer_.Set(clock_->Now() + absl::Seconds(1), [this] {
      for (Closure& retry : std::exchange(retries_, {})) {
        PostSetup(std::move(retry));
      }
    });
  });
}

void HostSequences::CloseSetup() {
  {
    MutexLock lock(mu_);
    closed_ = true;
  }
  setup_.AwaitIdle();
  retry_timer_.Close();
}

}  // namespace parley
