// The metrics of a peer without a coordinator.
#ifndef PARLEY_CLIENT_PROGRAM_PEER_METRICS_H_
#define PARLEY_CLIENT_PROGRAM_PEER_METRICS_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/gossip/gossip_driver.h"
#include "client/program/peer_evaluator.h"
#include "common/report/gossip_privacy.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Writes a line for each round, and logs the progress now and then.
class PeerMetrics {
 public:
  // Continues the file in `folder` after `round`, whose checkpoint the peer has
  // if it `resumes`. Returns any error of the file system.
  static absl::StatusOr<std::unique_ptr<PeerMetrics>> Open(
      const v1::RunConfig& config, std::string name, const std::string& folder,
      int64_t round, bool resumes);

  // Call it on the node's sequence; the line is written on `evaluator`'s. If
  // `averaged`, the state has the average that the run ends with.
  void OnRound(const GossipRound& round, const PeerState& state, bool averaged,
               PeerEvaluator& evaluator);

  // Returns in how many of the rounds up to Open's this peer has trained.
  int64_t earlier_rounds() const { return earlier_rounds_; }

  // Once the evaluator is gone, writes the lines that a full disk has kept
  // back, and returns the warnings about the run.
  Warnings Finish();

 private:
  PeerMetrics(const v1::RunConfig& config, std::string name,
              std::unique_ptr<MetricsLog> log);

  void AddOwn(PeerEvaluator::Findings found, RoundReport& report) const;
  void AddAverage(PeerEvaluator::Findings found, RoundReport& report) const;
  void AddHeldOut(TrainResult found, RoundReport& report) const;
  void LogProgress(const RoundReport& report, const GossipRound& round);
  void WriteRounds();

  const std::unique_ptr<MetricsLog> log_;
  const std::string name_;
  const int64_t rounds_;
  const int64_t classes_;  // Of the model, or 0.
  int64_t earlier_rounds_ = 0;
  // Of the evaluator's sequence.
  GossipPrivacy privacy_;
  RunWarnings warnings_;
  std::deque<RoundReport> unwritten_;
  // Of the node's sequence.
  absl::Duration elapsed_;
  absl::Time log_at_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_PEER_METRICS_H_
