#include "server/algorithms/next_values.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <set>

#include "common/features/aggregation_traits.h"
#include "common/features/class_shares.h"
#include "common/wire/protocol.h"
#include "server/round/totals.h"

namespace parley {

namespace {

// Returns the mean steps of the round's clients. It returns nothing if their
// steps were equal anyway, or if one of them has not reported any.
NextValues EqualStepsAfter(const v1::RoundCommitted& round) {
  double sum = 0, clients = 0;
  std::set<int64_t> distinct;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (!outcome.counted() || outcome.kind() != v1::TRAIN) continue;
    sum += static_cast<double>(outcome.local_steps());
    distinct.insert(outcome.local_steps());
    ++clients;
  }
  // A secure sum shows only the mean.
  if (const v1::TaskOutcome* const total = TotalOf(round, v1::TRAIN)) {
    if (total->local_steps() == 0) return {};
    return {{kEqualStepsValue, static_cast<double>(total->local_steps())}};
  }
  if (distinct.size() < 2 || distinct.contains(0)) return {};
  return {{kEqualStepsValue, std::ceil(sum / clients)}};
}

}  // namespace

NextValues FirstValues(const v1::RunConfig& config) {
  if (!config.local().step_size().has_loss_normalised()) return {};
  return {{kLogLoss, 0}};
}

NextValues NextValuesOf(const v1::RunConfig& config,
                        const v1::RoundCommitted& round,
                        const NextValues& before) {
  if (!config.local().step_size().has_loss_normalised()) {
    // These values stay as they are once they are known.
    NextValues next = before;
    if (config.equal_steps() && !next.contains(kEqualStepsValue)) {
      next.merge(EqualStepsAfter(round));
    }
    const bool lacks_site =
        std::ranges::any_of(round.outcomes(), [](const v1::TaskOutcome& one) {
          return one.kind() == v1::TRAIN && !one.counted();
        });
    if (config.local().pooled_classes() && ClassSharesIn(next).empty() &&
        !lacks_site) {
      AddClassShares(ClassSharesIn(WeightedMeans(round, v1::TRAIN)), next);
    }
    return next;
  }
  // It goes with weighted means alone (common/features/rules/local_rules.cc).
  const std::optional<double> log_loss =
      LogLossOf(round, TraitsOf(config.aggregation()).clients_alike);
  if (!log_loss) return before;
  return {{kLogLoss, *log_loss}};
}

}  // namespace parley
