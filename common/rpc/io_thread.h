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
    // Of epoll, edge-triggered, on the thread.
    virtual void OnEvents(uint32_t events) = 0;

   protected:
    ~Watcher() = default;
  };

  // Each of the process's few in turn. They start when first asked for, and
  // stay. Null: there are no descriptors for it.
  static IoThread* Next();

  // In the order posted.
  void Post(Closure f);
  void PostAfter(absl::Duration delay, Closure f);

  absl::Status Watch(int fd, Watcher* watcher);
  // On the thread. The watcher may be called until what is posted next runs.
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
