// Keeps the rounds of a run with privacy.dp within its budget.
#ifndef PARLEY_SERVER_ALGORITHMS_PRIVATE_ROUNDS_H_
#define PARLEY_SERVER_ALGORITHMS_PRIVATE_ROUNDS_H_

#include <cstdint>
#include <string>

#include "server/algorithms/privacy_budget.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Not thread-safe.
class PrivateRounds {
 public:
  // Borrows `context`.
  PrivateRounds(const DpPlan& plan, RoundContext* context);

  const PrivacyBudget& budget() const { return budget_; }

  // Makes the phase's answers count towards the budget and the round's epsilon.
  // `round` must outlive the phase.
  void Watch(Round& round, step::RunPhase& phase);

  // Takes the clients that have no update left out of the context's pool, and
  // returns how many of them are registered or have left for that reason.
  int64_t RetireExhausted();
  // Takes note of the clients that have left the run because they had no update
  // left, and returns their number.
  int32_t NoteDeparted(Round& round);
  // Returns whether a client has refused this round for lack of budget, which
  // happens if an earlier answer of that client was lost.
  bool WasRefused(int64_t round) const { return refused_in_ == round; }

 private:
  void Exhaust(const std::string& client, Round& round);
  void Observe(const std::string& client, const v1::PrivacyUse& use);
  void RecordEpsilon(Round& round);
  // Returns whether DeviceTable counts the client's rounds, instead of budget_.
  bool IsDevice(const std::string& client) const {
    return context_.fleet && context_.fleet->devices.StateRoundOf(client);
  }

  RoundContext& context_;
  PrivacyBudget budget_;
  int64_t refused_in_ = 0;
  int32_t departed_ = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_PRIVATE_ROUNDS_H_
