// The threads that serve direct connections (DIRECT.md).
#ifndef PARLEY_COMMON_RPC_IO_THREAD_H_
#define PARLEY_COMMON_RPC_IO_THREAD_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/base/clock.h"
#include "common/base/mutex.h"

namespace parley {

// Waits for sockets, and runs closures in between. Thread-safe.
class IoThread {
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

  absl::Status Watch(int fd, Watcher* watcher);
  // Call on the I/O thread. The watcher may fire until the next closure runs.
  void Forget(int fd);

 private:
  IoThread(int epoll, int wake) : epoll_(epoll), wake_(wake) {}
  static IoThread* Start();
  [[noreturn]] void Loop();

  const int epoll_;
  const int wake_;  // an eventfd
  Mutex mu_;
  std::vector<Closure> posted_ GUARDED_BY(mu_);
  bool sleeps_ GUARDED_BY(mu_) = false;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_IO_THREAD_H_
