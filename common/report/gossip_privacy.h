// The privacy loss and the noised scores of a gossip run, for the coordinator,
// the simulator and peers from a list.
#ifndef PARLEY_COMMON_REPORT_GOSSIP_PRIVACY_H_
#define PARLEY_COMMON_REPORT_GOSSIP_PRIVACY_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "common/features/dp_plan.h"
#include "common/report/round_report.h"

namespace parley {

// It does nothing for a run without privacy.dp. Thread-compatible.
class GossipPrivacy {
 public:
  explicit GossipPrivacy(const v1::RunConfig& config);

  // Sets the round's epsilon, and replaces any noised counts by their scores.
  void Annotate(RoundReport& report, bool is_last);
  // Takes a round from before a restart, whose peers may have left since.
  void Restore(const RoundReport& report) {
    epsilon_ = std::max(epsilon_, report.epsilon.value_or(0));
  }

 private:
  v1::RunConfig config_;
  std::optional<DpPlan> plan_;
  // The most updates and evaluations that a peer has sent, and their epsilon.
  std::pair<int64_t, int64_t> use_;
  double epsilon_ = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_GOSSIP_PRIVACY_H_
