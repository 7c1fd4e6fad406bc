// A synchronous phase: answers are aggregated in the order of the cohort,
// whatever order they arrive in.
#ifndef PARLEY_SERVER_ROUND_COHORT_PHASE_H_
#define PARLEY_SERVER_ROUND_COHORT_PHASE_H_

#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "common/base/random.h"
#include "server/round/phase.h"

namespace parley {

// Applies the whole PhasePolicy: deadline, quorum, retries and replacements.
class CohortPhase final : public Phase {
 public:
  CohortPhase(step::RunPhase spec, RoundContext* context);

  void Pump() override;
  absl::Time NextTimer() const override;
  Verdict verdict() const override;
  void Close(v1::RoundCommitted& record) override;
  void Abandon(absl::string_view reason, v1::RoundCommitted& record) override;
  void TellCounted() override;
  Counts counts() const override;
  int32_t Vacancies() const override;
  absl::Time continues_at() const override {
    return idle_since_ + std::min(kPatience, policy().patience);
  }
  bool proceeds() const override { return policy().optional || Suffices(); }

 private:
  void OnComplete(size_t i) override;
  void OnFailed(size_t i) override;
  void OnAvailable(Client& client, std::optional<size_t> i) override;
  void OnStarved(size_t i) override;
  bool Excuse(size_t i, Client& client, const v1::TaskFailed& failure) override;

  void FoldPrefix();
  // Returns whether the slot's update is far beyond all that have been
  // announced.
  bool IsSuspect(size_t i) const;
  void LeaveOutOutlier();
  // Asks replacements, or failed clients again, until the quorum is possible.
  void Refill();
  std::optional<std::string> DrawReplacement();
  // Closes the first slot before `end` that waits for its client, if any.
  bool CloseFirstFailed(size_t end);
  void Finish(absl::string_view reason, bool count, v1::RoundCommitted& record);
  void WarnOfMissing();
  // Whether a secure sum lacks only devices that left, or sites that declined.
  // Nobody can replace them within the phase, so waiting is of no use.
  bool AwaitsOnlyDeparted() const;
  // Counts the members that have left because they cannot take part in the run,
  // or hold it. One that is only running its query returns by itself.
  int32_t Declined() const;
  // Returns the quorum without those members, as far as cohort.min allows.
  int32_t QuorumOfWilling() const;
  bool AwaitsOnlyStalled() const;
  bool Suffices() const;  // The responses so far, once patience has run out.
  bool OutOfPatience() const { return context().out.now >= continues_at(); }

  Rng replacement_draw_;
  // As in the policy, scaled down for the members that were excused.
  int32_t needed_;
  int32_t quorum_;
  int32_t enough_;
  int32_t excused_ = 0;
  absl::Time idle_since_ = absl::InfiniteFuture();
  bool closed_ = false;
  bool screens_ = spec().largest_earlier_norm.has_value();
  size_t folded_ = 0;  // The slots before it are folded or closed.
  // Both may hold slots whose state has changed since.
  std::set<size_t> failed_;
  std::set<size_t> retryable_;
  std::set<std::string> keyless_;  // They have lost their secure sum's keys.
  bool no_spare_ = false;          // Every registered client has a slot.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_COHORT_PHASE_H_
