// What a gossip peer with privacy.dp reports in place of its losses.
#ifndef PARLEY_COMMON_WIRE_PEER_METRIC_NAMES_H_
#define PARLEY_COMMON_WIRE_PEER_METRIC_NAMES_H_

#include <array>

namespace parley {

// What its ledger has for the run. A round has the peers' maximum.
inline constexpr char kDpUpdates[] = "dp_updates";
inline constexpr char kDpEvaluations[] = "dp_evaluations";
// It is present if the peer has skipped its steps, for lack of budget.
inline constexpr char kDpExhausted[] = "dp_exhausted";
// The counts of UnitEvaluation with noise, and how many peers' mean they are.
inline constexpr std::array<const char*, 3> kDpCounts = {
    "dp_units", "dp_correct", "dp_loss"};
inline constexpr char kDpEvaluators[] = "dp_evaluators";
// It is present in a round whose evaluation has been left out.
inline constexpr char kDpTooNoisy[] = "dp_too_noisy";
// It is present in the last round if no peer has evaluated the result.
inline constexpr char kDpUnscored[] = "dp_unscored";

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_PEER_METRIC_NAMES_H_
