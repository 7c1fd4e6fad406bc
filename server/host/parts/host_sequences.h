// Where a host does its work in the background.
#ifndef PARLEY_SERVER_HOST_PARTS_HOST_SEQUENCES_H_
#define PARLEY_SERVER_HOST_PARTS_HOST_SEQUENCES_H_

#include <vector>

#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "server/run/work_lane.h"

namespace parley {

// Owns two sequences. The setup sequence does all that blocks: it reads run
// files, writes the queue, and makes and destroys drivers. The control sequence
// calls watchers and timers, and must not block.
//
// Thread-safe; work may be posted while the host's mutex is held. Call
// CloseSetup, and then await control(), before destroying what the work uses.
class HostSequences {
 public:
  HostSequences(Clock* clock, Executor* control, Executor* setup)
      : clock_(clock), control_(control), setup_(setup) {}

  Sequence* control() { return &control_; }
  void PostSetup(Closure f);
  // Calls PostSetup within a second, when the disk may have space again.
  void RetryLater(Closure f);
  // Waits for the setup work that has been posted, and drops any later work.
  void CloseSetup();

 private:
  Clock* const clock_;
  Sequence control_;
  SequenceTimer retry_timer_{clock_, &control_};
  std::vector<Closure> retries_;  // On the control sequence.

  Mutex mu_;
  bool closed_ GUARDED_BY(mu_) = false;
  Sequence setup_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_HOST_SEQUENCES_H_
