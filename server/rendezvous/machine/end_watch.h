// Decides when a gossip run is over.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_END_WATCH_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_END_WATCH_H_

#include <cstdint>

#include "server/rendezvous/machine/run_state.h"
#include "server/rendezvous/result_collector.h"

namespace parley::rendezvous_parts {

// Each method sets RunState::end if its reason applies.
class EndWatch {
 public:
  EndWatch(RunState* state, ResultCollector* result)
      : state_(*state), result_(*result) {}

  // Also fetches the result. `judged` is the latest round that was judged.
  void EndIfDone(int64_t judged);
  // `resumes_soon` says that peers have returned with their checkpoints, and
  // only wait a while for the others.
  void EndIfModelIsGone(bool resumes_soon);
  void EndIfDiverged();

 private:
  bool MayCompleteStop() const;

  RunState& state_;
  ResultCollector& result_;
  absl::Time model_gone_at_ = absl::InfiniteFuture();
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_END_WATCH_H_
