// Counts what a simulated gossip run has lost.
#ifndef PARLEY_TOOLS_SIM_FAILURE_TALLY_H_
#define PARLEY_TOOLS_SIM_FAILURE_TALLY_H_

#include <cstdint>
#include <string>

#include "common/report/round_report.h"

namespace parley {

// Add each round once, in order, and then read the summary. Thread-compatible.
class FailureTally {
 public:
  // Every `average_every`th round is an exact average; 0 means none.
  FailureTally(int64_t peers, int64_t average_every)
      : peers_(peers), average_every_(average_every) {}

  // `averaged` says whether an exact average was committed in that round.
  void Add(const RoundReport& report, bool averaged);

  // Returns clauses for the run's status, each of which begins with "; ".
  std::string Summary() const;

 private:
  const int64_t peers_, average_every_;
  int64_t rounds_ = 0, missed_rounds_ = 0;
  int64_t averages_ = 0, skipped_averages_ = 0;
  double used_edges_ = 0, lost_edges_ = 0;
  int64_t present_ = 0;  // In the latest round.
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SIM_FAILURE_TALLY_H_
