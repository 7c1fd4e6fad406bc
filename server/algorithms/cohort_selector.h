// Applies the run file's `cohort`: when a round may start, who takes part in
// it, and how many answers it needs.
#ifndef PARLEY_SERVER_ALGORITHMS_COHORT_SELECTOR_H_
#define PARLEY_SERVER_ALGORITHMS_COHORT_SELECTOR_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Returns what the algorithm that `config` names requires of a run.
AlgorithmRequirements RequirementsOf(const v1::RunConfig& config);

// Returns the wait for cohort.expected clients, if it applies. It ends early if
// a client has left, since that one may never return.
std::optional<step::Wait> AwaitExpected(RoundContext& context, int64_t round);

// Like WantedText, but without the names of clients that are registered.
std::string AwaitedText(RoundContext& context);

// Not thread-safe.
class CohortSelector {
 public:
  explicit CohortSelector(RoundContext* context)
      : context_(*context), cohort_(context->options.config.cohort()) {}

  // Returns what the round has to wait for, if anything.
  std::optional<step::Wait> Gate(int64_t round);
  // Sets the members and the policy of a round that has passed the gate.
  // `retired` registered clients are no longer in the pool, but still count
  // towards the cohort's size.
  void Select(int64_t round, step::RunPhase& phase, int64_t retired = 0);
  // Returns whether the pool can still complete a round without those clients.
  bool SufficesWithout(int64_t retired) const;
  // Returns whether enough clients can train for the strategy to work.
  bool HasTrainers() const;

  // Returns whether the round gets the cohort that an earlier coordinator drew.
  bool Repeats(int64_t round) const;
  // Returns the policy of a phase that starts now.
  PhasePolicy PolicyFor(int32_t needed) const;

 private:
  // Returns the round as an earlier coordinator opened it, or null. Its members
  // may hold answers that still count.
  const v1::RoundOpened* Earlier(int64_t round) const;
  int64_t MissingFrom(const v1::RoundOpened& earlier) const;
  // Returns how many clients a started run needs if the others do not return.
  int32_t Floor() const;
  std::optional<step::Wait> AwaitDevices(int64_t round) const;
  // With `loop`, removes the members that would keep the round waiting, unless
  // it needs them: those that are behind, or have been late repeatedly.
  void DropLaggingMembers(int64_t round, std::vector<std::string>& members);

  RoundContext& context_;
  const v1::Cohort& cohort_;
  int64_t most_registered_ = 0;
  std::set<std::string> loop_sites_;  // Those that a loop has selected.
  absl::Time first_registration_ = absl::InfiniteFuture();
  int64_t previous_round_ = 0;  // These two are only kept with `loop`.
  std::vector<std::string> previous_members_;
};

// Returns a task of this kind that delivers the model of that version.
v1::Task ModelTask(const RoundContext& context, const Round& round,
                   v1::TaskKind kind, int64_t version);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_COHORT_SELECTOR_H_
