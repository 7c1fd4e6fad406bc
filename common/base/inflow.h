// Passes a connection's incoming messages to a sequence.
#ifndef PARLEY_COMMON_BASE_INFLOW_H_
#define PARLEY_COMMON_BASE_INFLOW_H_

#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>

#include "common/base/executor.h"

namespace parley {

// Bounds the bytes that one connection has queued on a sequence. Call Take from
// one thread at a time. Queued closures may outlive this object.
class Inflow {
 public:
  static constexpr size_t kMostWaiting = 16 << 20;  // bytes

  // Posts `handle`, which accounts for `bytes`. If too much is already queued,
  // returns false once and drops this and all later closures.
  bool Take(Sequence& sequence, size_t bytes, Closure handle) {
    if (over_) return true;
    over_ = *waiting_ > kMostWaiting;
    if (over_) return false;
    *waiting_ += bytes;
    sequence.Post(
        [waiting = waiting_, bytes, handle = std::move(handle)]() mutable {
          *waiting -= bytes;
          std::move(handle)();
        });
    return true;
  }

 private:
  bool over_ = false;
  const std::shared_ptr<std::atomic<size_t>> waiting_ =
      std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_INFLOW_H_
