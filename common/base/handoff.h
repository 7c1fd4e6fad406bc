// Lets a thread that is about to sleep do the work that it has just posted.
#ifndef PARLEY_COMMON_BASE_HANDOFF_H_
#define PARLEY_COMMON_BASE_HANDOFF_H_

#include "absl/functional/function_ref.h"

namespace parley {

// A short task passes from a socket's thread to the control thread, on to the
// work thread, and all the way back. Waking each of them costs more than the
// task, so the first thread stands in for the others, one at a time. A posted
// closure never runs inside Post, so its poster may hold locks.
//
// All state belongs to the calling thread.
class Handoff {
 public:
  // A queue of work with threads of its own.
  class Target {
   public:
    // Wakes one of those threads.
    virtual void Wake() = 0;
    // Does the work on the calling thread, unless another thread will do it.
    virtual void RunHere() = 0;

   protected:
    ~Target() = default;
  };

  // Marks posts that any thread may run, along with the rest of their Sequence.
  // The closure that makes them must return soon, and must not wait for them.
  class Scope {
   public:
    explicit Scope(bool enabled = true);
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    const bool outer_;
  };

  // Runs `first`, and then each target that is deferred, which may block.
  static void Run(absl::FunctionRef<void()> first);

  // A target calls this instead of waking a thread. If the result is true,
  // exactly one call of Wake or RunHere follows. That requires a Scope within
  // Run, and that no other call is outstanding.
  static bool Defer(Target* target);
  // Returns whether a Scope exists and the outstanding call is for `target`.
  static bool IsDeferred(const Target* target);

  // Wakes the deferred target, if any, because this thread has other work.
  static void Release();
};

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_HANDOFF_H_
