// Finds the reasons why a gossip run's model may not be that of the pooled
// rows.
#ifndef PARLEY_COMMON_REPORT_GOSSIP_WATCH_H_
#define PARLEY_COMMON_REPORT_GOSSIP_WATCH_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/base/warning.h"
#include "common/report/round_report.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Among RoundReport::metrics: the sum of the rows that the peers have reported,
// and under ad_psgd the number of peers that had finished before this step.
inline constexpr char kPeerRows[] = "peer_rows";
inline constexpr char kFinishedPeers[] = "finished_peers";

// Takes a run's rounds in order. Thread-compatible.
class GossipWatch {
 public:
  explicit GossipWatch(const v1::RunConfig& config);

  // Returns a warning that should not wait for the end of the run, if any.
  std::optional<std::string> Add(const RoundReport& report);
  void AppendWarnings(Warnings* warnings) const;

 private:
  bool warns_of_sizes_;  // The run does not set gossip.weights.
  std::optional<std::string> unequal_sizes_;
  int64_t rounds_ = 0;
  int64_t cut_off_ = 0;  // Rounds in a peer's own log with a failed exchange.
  int64_t late_ = 0;     // Rounds with kFinishedPeers.
  std::vector<std::string> counted_;  // The peers whose sum is `rows_`.
  double rows_ = 0;
  int64_t changes_ = 0;    // Of `rows_`, with the same peers.
  int64_t exhausted_ = 0;  // Rounds in which a peer had no budget left.
  bool is_too_noisy_ = false, is_unscored_ = false;
  double mean_weight_ =
      1;  // Of push-sum, in the latest round that all peers reported.
  std::string change_;  // Describes the latest.
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_GOSSIP_WATCH_H_
