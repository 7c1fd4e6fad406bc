#include "server/algorithms/totals.h"

#include <utility>

#include "common/report/round_report.h"

namespace parley {

const v1::TaskOutcome* TotalOf(const v1::RoundCommitted& round,
                               v1::TaskKind kind) {
  for (const v1::TaskOutcome& total : round.totals()) {
    if (total.kind() == kind) return &total;
  }
  return nullptr;
}

std::map<std::string, double> WeightedMeans(const v1::RoundCommitted& round,
                                            v1::TaskKind kind) {
  if (const v1::TaskOutcome* total = TotalOf(round, kind)) {
    return {total->scalars().begin(), total->scalars().end()};
  }
  std::map<std::string, std::pair<double, double>> sums;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (!outcome.counted() || outcome.kind() != kind) continue;
    for (const auto& [name, value] : outcome.scalars()) {
      if (sums.size() >= kMaxRoundMetrics && !sums.contains(name)) continue;
      sums[name].first += outcome.weight() * value;
      sums[name].second += outcome.weight();
    }
  }
  std::map<std::string, double> means;
  for (const auto& [name, sum] : sums) means[name] = sum.first / sum.second;
  return means;
}

}  // namespace parley
