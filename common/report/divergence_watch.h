// Detects training that diverges while its numbers are still finite.
#ifndef PARLEY_COMMON_REPORT_DIVERGENCE_WATCH_H_
#define PARLEY_COMMON_REPORT_DIVERGENCE_WATCH_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>

#include "common/report/round_report.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Takes the rounds of a federated or gossip run in order. A loss is compared
// with its first value and with its best stretch of rounds, never with a single
// good round, so that noise and damped oscillations do not count. The rules are
// in WARNINGS.md. Thread-compatible.
class DivergenceWatch {
 public:
  explicit DivergenceWatch(const v1::RunConfig& config);

  // Records a round. Returns a warning, at most once, as soon as the run has
  // diverged for so long that it is unlikely to recover.
  std::optional<std::string> Add(const RoundReport& report);

  // Returns a warning if the run was diverging in its latest rounds.
  std::optional<std::string> Verdict() const;

  // Returns whether, in addition, a loss has ended at over twice its first
  // value. The run has then undone its training, which noise in a small loss
  // cannot do.
  bool HasDiverged() const;

  // Returns whether any loss has ended at over twice its first value.
  bool HasDoubled() const;

  // Returns whether the training loss has stayed clearly above its first value
  // in the latest rounds, so that training has only made the model worse.
  bool HasWorsened() const;

  // Returns whether the training loss has tripled in a run of two or three
  // rounds, which is too short for the other signs.
  bool HasTripledAtOnce() const;

  // Returns whether the training loss has once exploded, and none of its latest
  // values is back near its lowest one from before that. For least squares, it
  // is enough that one of them has jumped back above the first.
  bool IsUnstable() const;

 private:
  struct Loss {
    double first = 0;
    double level = 0;           // The lowest that it has stayed at or below.
    int64_t level_round = 0;    // The round by which it had reached `level`.
    bool negative = false;      // It has been below 0.
    std::deque<double> latest;  // The most recent value is last.
    double lowest = 0;
    // What `lowest` was at the latest explosion, if there has been one.
    std::optional<double> before_explosion = {};
    int jump_lasts = 0;  // For so many more values, a jump is among the latest.
  };

  void AddLoss(const std::string& name, std::optional<double> value,
               int64_t round);
  bool RisesSteadily() const;
  bool PeersDriftApart() const;
  // Only counts signs that have lasted for at least this many values.
  std::optional<std::string> Find(int least_length) const;

  const bool gossips_;
  const bool is_steady_;  // Stable steps never make the training loss jump.
  const bool corrects_drift_;
  const std::string advice_;
  std::map<std::string, Loss> losses_;  // By their names in messages.
  std::deque<double> distances_;        // Squared, between the peers' models.
  int64_t drifting_rounds_ = 0;         // In a row.
  int32_t most_clients_ = 0;
  bool warned_ = false;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_DIVERGENCE_WATCH_H_
