// Feeds a machine its events, one after another.
#ifndef PARLEY_SERVER_RUN_STEP_LOOP_H_
#define PARLEY_SERVER_RUN_STEP_LOOP_H_

#include <deque>
#include <set>
#include <utility>
#include <variant>

#include "common/base/clock.h"
#include "server/run/run_events.h"

namespace parley {

// An event that comes of another's effects waits until those are all done. Not
// thread-safe.
template <typename Event>
class StepLoop {
 public:
  // Steps the machine and calls `perform` with each of its effects.
  template <typename Machine, typename Perform>
  void Run(Event event, Machine& machine, Clock& clock, Perform perform) {
    events_.push_back(std::move(event));
    if (std::exchange(stepping_, true)) return;  // A caller's loop takes it.
    for (; !events_.empty(); events_.pop_front()) {
      auto effects = machine.Step(std::move(events_.front()), clock.Now());
      // Marks each message that another one follows to the same session.
      std::set<SessionId> followed;
      for (auto it = effects.rbegin(); it != effects.rend(); ++it) {
        if (auto* send = std::get_if<effect::Send>(&*it)) {
          send->ahead = !followed.insert(send->session).second;
        }
      }
      for (auto& effect : effects) std::visit(perform, effect);
    }
    stepping_ = false;
  }

 private:
  std::deque<Event> events_;
  bool stepping_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_STEP_LOOP_H_
