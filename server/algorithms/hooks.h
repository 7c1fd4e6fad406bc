// What modules add to a coordinator.
#ifndef PARLEY_SERVER_ALGORITHMS_HOOKS_H_
#define PARLEY_SERVER_ALGORITHMS_HOOKS_H_

#include <memory>
#include <vector>

#include "common/base/hooks.h"
#include "common/config/workload.h"
#include "server/algorithms/sums/inquiry.h"
#include "server/round/round_context.h"
#include "server/round/round_observer.h"
#include "server/round/round_program.h"

namespace parley {

struct ObserverOptions;
struct WrittenRun;

// What these functions return borrows their arguments.
struct ServerHooks {
  // The programs for the rounds of runs that do more than evaluate.
  WorkloadTable<std::unique_ptr<RoundProgram> (*)(RoundContext*)> programs;
  // What sites are asked before the first round, in this order. Each returns
  // null if the run does not need it.
  std::vector<std::unique_ptr<Inquiry> (*)(const v1::RunConfig&, Outbox*)>
      inquiries;
  // Changes those defaults of a submitted run that sites with the rules against
  // disclosure would refuse.
  Hook<void(WrittenRun&)> suit_site_rules;
  // Returns the observer of the run's diagnostics, or null.
  Hook<std::unique_ptr<RoundObserver>(const v1::RunConfig&, ObserverOptions&&,
                                      ObserverHost*)>
      make_observer;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_HOOKS_H_
