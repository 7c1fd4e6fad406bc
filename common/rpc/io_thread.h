// The threads that serve direct connections (DIRECT.md).
#ifndef PARLEY_COMMON_RPC_IO_THREAD_H_
#define PARLEY_COMMON_RPC_IO_THREAD_H_

#include <sys/epoll.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "common/base/clock.h"
#include "common/base/handoff.h"
#include "common/base/mutex.h"

namespace parley {

// Waits for sockets, and runs closures in between, one at a time. For messages,
// two system threads share that work, so that one of them can go on to handle a
// message (handoff.h). Thread-safe.
class IoThread final : private Handoff::Target {
 public:
  class Watcher {
   public:
    // Receives edge-triggered epoll events, on the I/O thread.
    virtual void OnEvents(uint32_t events) = 0;

   protected:
    ~Watcher() = default;
  };

  // Heartbeats must not wait for a thread that is storing or decoding a tensor.
  enum Pool { kTensors, kMessages };

  // Returns the pool's I/O threads in turn. They start on first use and
  // never exit. Returns null if no file descriptors are available.
  static IoThread* Next(Pool pool = kTensors);

  // Closures run in the order in which they were posted.
  void Post(Closure f);
  void PostAfter(absl::Duration delay, Closure f);

  // Call these two on the I/O thread. Watch returns the key for Forget.
  absl::StatusOr<uint64_t> Watch(int fd, Watcher* watcher);
  void Forget(int fd, uint64_t key);

 private:
  IoThread(int epoll, int wake) : epoll_(epoll), wake_(wake) {}
  static IoThread* Start(Pool pool);
  [[noreturn]] void Loop(bool hands_off);
  // Handles the events and the posted closures, or leaves them to the thread
  // that is doing so.
  void Serve(absl::Span<const epoll_event> events);
  void Wake() override;
  void RunHere() override { Serve({}); }

  const int epoll_;
  const int wake_;  // an eventfd
  // The thread that sets this may block, so the other one must not.
  std::atomic<bool> handing_off_ = false;

  // Only the serving thread uses these. Events may outlast their watcher.
  absl::flat_hash_map<uint64_t, Watcher*> watchers_;
  uint64_t last_key_ = 0;
  std::vector<epoll_event> due_events_;
  std::vector<Closure> due_;

  Mutex mu_;
  std::vector<epoll_event> events_ GUARDED_BY(mu_);
  std::vector<Closure> posted_ GUARDED_BY(mu_);
  bool serving_ GUARDED_BY(mu_) = false;
  bool woken_ GUARDED_BY(mu_) = false;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_IO_THREAD_H_
