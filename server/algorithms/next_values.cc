#include "server/algorithms/next_values.h"

#include <optional>

#include "common/features/aggregation_traits.h"
#include "server/round/totals.h"

namespace parley {

NextValues FirstValues(const v1::RunConfig& config) {
  if (!config.local().step_size().has_loss_normalised()) return {};
  return {{kLogLoss, 0}};
}

NextValues NextValuesOf(const v1::RunConfig& config,
                        const v1::RoundCommitted& round,
                        const NextValues& before) {
  if (!config.local().step_size().has_loss_normalised()) return {};
  // It goes with weighted means alone (common/features/rules/local_rules.cc).
  const std::optional<double> log_loss =
      LogLossOf(round, TraitsOf(config.aggregation()).clients_alike);
  if (!log_loss) return before;
  return {{kLogLoss, *log_loss}};
}

}  // namespace parley
