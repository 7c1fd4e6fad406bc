// Sends the model to the sites that are not in the rounds of a run with `loop`.
#ifndef PARLEY_SERVER_ROUND_CATCH_UP_PHASE_H_
#define PARLEY_SERVER_ROUND_CATCH_UP_PHASE_H_

#include <cstdint>
#include <optional>
#include <string>

#include "server/round/phase.h"

namespace parley {

// It runs beside the rounds, which never wait for it. A download continues from
// a copy if the model changes, and is followed by what has changed meanwhile.
// One site is served at a time, so there is one such copy, and the rounds keep
// most of the bandwidth.
class CatchUpPhase final : public Phase {
 public:
  explicit CatchUpPhase(RoundContext* context) : Phase({}, context) {}

  // Starts to serve the model of `training`, which opens that round.
  void Continue(const step::RunPhase& training, int64_t round);
  // Leaves the clients of the round's current phase alone, because a client
  // works on one task at a time. Call it with null before that phase is
  // destroyed.
  void SetCurrentPhase(const Phase* current);

  void Pump() override;
  absl::Time NextTimer() const override { return tasks().NextTimer(); }
  Verdict verdict() const override { return Verdict::kOpen; }
  // Starts no download until Continue, because the model is about to change.
  void Close(v1::RoundCommitted&) override;
  void Abandon(absl::string_view reason, v1::RoundCommitted&) override;
  void TellCounted() override {}
  Counts counts() const override { return {}; }

 private:
  void OnComplete(size_t i) override { tasks().TellCounted(i); }
  void OnFailed(size_t) override {}
  void OnAvailable(Client&, std::optional<size_t>) override {}
  void OnStarved(size_t) override {}

  // Returns by how many rounds the client is behind, or 0 if it is not to be
  // served now.
  int64_t LagOf(const std::string& name) const;

  const Phase* current_ = nullptr;
  bool open_ = false;
  std::string served_;  // The client that was served last,
  int64_t lag_ = 0;     // and its lag at that time.
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_CATCH_UP_PHASE_H_
