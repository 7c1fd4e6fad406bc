// Finds the threads of a leader that hang while the rest of its process runs.
#ifndef PARLEY_SERVER_PROGRAM_WATCHDOG_H_
#define PARLEY_SERVER_PROGRAM_WATCHDOG_H_

#include <ctime>
#include <list>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"

namespace parley {

// Threads declare their work with a Scope. Time passes only in Tick, so a pause
// of the whole process does not count. Thread-safe.
class Watchdog {
 public:
  enum Kind {
    // The work must end within the limit.
    kBrief,
    // The work may take any time, but must not be blocked for the limit. It may
    // wait for other such work that is using the processor, as in ParallelFor.
    kLong,
  };

  // Watches the calling thread while it exists, unless `watchdog` is null.
  class Scope {
   public:
    Scope(Watchdog* watchdog, Kind kind, const char* name);
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    friend class Watchdog;

    Watchdog* const watchdog_;
    const Kind kind_;
    const char* const name_;
    clockid_t cpu_clock_ = 0;
    // The watchdog's mutex guards these. `stalled_` is the part of `idle_` in
    // which there was no computation to wait for.
    absl::Duration age_, cpu_time_, idle_, stalled_;
  };

  explicit Watchdog(absl::Duration limit) : limit_(limit) {}

  // Lets time pass. Returns DeadlineExceeded, with its name, if work hangs.
  absl::Status Tick(absl::Duration elapsed);

 private:
  const absl::Duration limit_;
  Mutex mu_;
  std::list<Scope*> scopes_ GUARDED_BY(mu_);
};

// A ThreadPool that runs each closure in a Scope with the given arguments.
class WatchedPool final : public Executor {
 public:
  WatchedPool(int threads, Watchdog* watchdog, Watchdog::Kind kind,
              const char* name)
      : watchdog_(watchdog), kind_(kind), name_(name), pool_(threads) {}

  void Post(Closure f) override;
  int threads() const override { return pool_.threads(); }

 private:
  Watchdog* const watchdog_;
  const Watchdog::Kind kind_;
  const char* const name_;
  ThreadPool pool_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_WATCHDOG_H_
