// Turns the peers' reports into the run's rounds, and judges those.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_ROUND_RECORDER_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_ROUND_RECORDER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/report/gossip_privacy.h"
#include "server/rendezvous/gossip_judge.h"
#include "server/rendezvous/machine/run_state.h"

namespace parley::rendezvous_parts {

// Turns the peers' reports into rounds, and shortens the run if a target is
// reached or its time is over.
class RoundRecorder {
 public:
  explicit RoundRecorder(RunState* state);

  // Starts the clock, and forgets the rounds after `round`.
  void Restart(int64_t round);
  // As RendezvousMachine::Rejudge.
  void Rejudge(
      absl::FunctionRef<void(const RendezvousMachine::TakeRound&)> read);
  // Call it whenever an epoch begins, with its first round.
  void NoteContraction(int64_t first_round);
  // Counts the time since the previous step, if the peers could train in it.
  void PassTime(absl::Duration time) { worked_ += time; }

  // Returns the error of an invalid message, and then takes none of it.
  absl::Status OnReports(SessionId id, const std::string& name,
                         const v1::PeerReports& reports);
  // Writes the rounds that are complete, except for the last one.
  void WriteRounds();
  // Writes the remaining rounds without waiting for the reports that they lack.
  void WriteIncompleteRounds();
  // Writes those, and the last round with the peers' final evaluations.
  void WriteLastRound();
  void SendVerdicts();

  // Returns the earliest last round of which all peers can learn in time.
  int64_t SoonestLastRound() const;
  // Logs `reason`, and makes the peers end after `round`.
  void Shorten(int64_t round, const std::string& reason, bool stopped);
  void ShortenIfOutOfTime();
  // Returns when stop.wall_seconds will be over if the peers keep training.
  absl::Time out_of_time_at() const;
  int64_t judged() const { return judged_; }

 private:
  std::vector<std::string> AwaitedIn(int64_t round) const;
  void Annotate(RoundReport& report);
  void Write(RoundReport report);
  void Judge(const RoundReport& report);

  RunState& state_;
  std::map<int64_t, std::optional<double>> contractions_;  // By first round.
  GossipJudge judge_{state_.config(), state_.Settings().evaluates_average()};
  GossipPrivacy privacy_{state_.config()};
  int64_t judged_ = state_.options.told_rounds;
  absl::Duration worked_ = state_.options.elapsed;
  // When the peers last started, and after which round.
  absl::Time begun_at_;
  int64_t begun_after_ = judged_;
  // When the first report since then came, and the latest round at that time.
  std::pair<absl::Time, int64_t> first_report_ = {absl::InfinitePast(), 0};
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_ROUND_RECORDER_H_
