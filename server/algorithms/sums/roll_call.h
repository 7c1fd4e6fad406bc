// Finds the clients that take part in an inquiry, by asking each for its
// columns.
#ifndef PARLEY_SERVER_ALGORITHMS_SUMS_ROLL_CALL_H_
#define PARLEY_SERVER_ALGORITHMS_SUMS_ROLL_CALL_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Asks every client that can train, once. An answer holds as long as the
// process that gave it is registered. Not thread-safe.
class RollCall final : private Accumulator {
 public:
  // The answers by client. One that cannot answer surveys has an empty answer.
  using Answers = std::map<std::string, v1::UpdateReady>;
  // The clients that are left out, each with its refusal if it has refused.
  using Absences = std::map<std::string, std::optional<std::string>>;

  // Waits for `min_clients`, including those that only evaluate. Borrows
  // `context`.
  RollCall(RoundContext* context, int32_t min_clients);

  // Forgets the answers that no longer hold, and returns the clients to ask.
  std::vector<std::string> Pending();
  // Makes the phase collect the answers of its members.
  void Collect(step::RunPhase& phase);
  // Notes the clients that have missed the phase's deadline. They are not
  // pending until RetryLate, which returns whether there were any.
  void AfterPhase(const Round& round);
  bool RetryLate();

  const Answers& answers() const { return answers_; }
  // Returns whether the answers have changed since the previous call.
  bool TakeChange();
  // Returns how many further clients are needed. It may be negative.
  int32_t Missing() const;
  // Returns how many of the clients must answer each later question.
  int32_t Quorum() const;
  // Returns the clients that were asked or have refused, apart from `sites`.
  Absences Without(const std::vector<std::string>& sites) const;

 private:
  absl::Status Accumulate(const v1::UpdateReady& answer) override;
  int32_t Evaluators() const;
  int32_t Needed() const;

  RoundContext& context_;
  const int32_t min_clients_;
  std::map<std::string, uint64_t> asked_;  // The incarnation, by client.
  Answers answers_;
  std::set<std::string> late_;
  bool changed_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUMS_ROLL_CALL_H_
