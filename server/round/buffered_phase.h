// An asynchronous phase: each round takes the first answers to arrive, while
// the other clients keep working.
#ifndef PARLEY_SERVER_ROUND_BUFFERED_PHASE_H_
#define PARLEY_SERVER_ROUND_BUFFERED_PHASE_H_

#include <deque>
#include <optional>
#include <vector>

#include "common/base/random.h"
#include "server/round/phase.h"

namespace parley {

// One object serves all rounds: Close ends a round, and Continue starts the
// next. A client counts at most once in a round, and gets its next task when
// the next round starts. No old model is kept for downloads; a client that asks
// for one gets a new task instead.
class BufferedPhase final : public Phase {
 public:
  BufferedPhase(step::RunPhase spec, RoundContext* context);

  void Continue(step::RunPhase spec);

  void Pump() override;
  absl::Time NextTimer() const override;
  Verdict verdict() const override;
  void Close(v1::RoundCommitted& record) override;
  void Abandon(absl::string_view reason, v1::RoundCommitted& record) override;
  void TellCounted() override;
  Counts counts() const override;
  int32_t Vacancies() const override;

 private:
  void OnComplete(size_t i) override;
  void OnFailed(size_t) override { short_of_clients_ = true; }
  void OnAvailable(Client&, std::optional<size_t>) override {
    short_of_clients_ = true;
  }
  void OnStarved(size_t i) override;
  bool Excuse(size_t i, Client&, const v1::TaskFailed& failure) override;

  void Start();
  void FoldArrivals();
  void AskMore();
  bool Full() const { return std::ssize(counted_) >= policy().needed; }
  // Returns how long the round waits for downloads of its model to start.
  absl::Time DownloadsStartBy() const;

  Rng draw_;
  bool open_ = false;
  bool short_of_clients_ = false;
  std::deque<size_t> arrivals_;  // Complete, but not yet part of a round.
  std::vector<size_t> counted_;  // In the order of aggregation.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_BUFFERED_PHASE_H_
