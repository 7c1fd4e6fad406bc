#include "server/round/totals.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/base/map_lookup.h"
#include "common/model/direction.h"
#include "common/model/shared_loss.h"
#include "common/report/evaluations.h"
#include "common/report/round_report.h"

namespace parley {

const v1::TaskOutcome* TotalOf(const v1::RoundCommitted& round,
                               v1::TaskKind kind) {
  for (const v1::TaskOutcome& total : round.totals()) {
    if (total.kind() == kind) return &total;
  }
  return nullptr;
}

bool ReportsTraining(const v1::RoundCommitted& round) {
  const auto reports = [](const v1::TaskOutcome& one) {
    return one.kind() == v1::TRAIN &&
           (one.local_steps() > 0 || !one.scalars().empty());
  };
  return std::ranges::any_of(round.outcomes(), reports) ||
         std::ranges::any_of(round.totals(), reports);
}

std::map<std::string, double> WeightedMeans(const v1::RoundCommitted& round,
                                            v1::TaskKind kind) {
  if (const v1::TaskOutcome* total = TotalOf(round, kind)) {
    std::map<std::string, double> means(total->scalars().begin(),
                                        total->scalars().end());
    WeighLossByClasses(means);
    return means;
  }
  std::map<std::string, std::pair<double, double>> sums;
  bool lacks_loss = false;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (!outcome.counted() || outcome.kind() != kind) continue;
    lacks_loss = lacks_loss || !outcome.scalars().contains("loss");
    for (const auto& [name, value] : outcome.scalars()) {
      if (sums.size() >= kMaxRoundMetrics && !sums.contains(name)) continue;
      sums[name].first += outcome.weight() * value;
      sums[name].second += outcome.weight();
    }
  }
  std::map<std::string, double> means;
  for (const auto& [name, sum] : sums) means[name] = sum.first / sum.second;
  // Clients leave out a loss that is not finite, and the others' loss is not
  // that of the run.
  if (lacks_loss && kind == v1::EVALUATE && means.contains("loss")) {
    means["loss"] = NAN;
  }
  WeighLossByClasses(means);
  return means;
}

std::optional<double> FinalLossOf(const v1::RoundCommitted& round) {
  const std::optional<double> loss =
      FindValue(WeightedMeans(round, v1::EVALUATE), kFinalLoss);
  if (loss &&
      CountedNames(round, v1::EVALUATE) != CountedNames(round, v1::TRAIN)) {
    return std::nullopt;
  }
  return loss;
}

std::optional<double> LogLossOf(const v1::RoundCommitted& round, bool uniform) {
  std::vector<double> negated, weights;
  double sum = 0;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (outcome.kind() != v1::TRAIN || !outcome.counted()) continue;
    const auto log_loss = outcome.scalars().find(kLogLoss);
    if (log_loss == outcome.scalars().end()) continue;
    negated.push_back(-log_loss->second);
    weights.push_back(uniform ? 1 : outcome.weight());
    sum += weights.back();
  }
  if (negated.empty()) return std::nullopt;
  for (double& weight : weights) weight /= sum;
  return LogLoss(MarginLoss::kExponential, negated, weights);
}

std::vector<std::string> CountedNames(const v1::RoundCommitted& round,
                                      v1::TaskKind kind) {
  std::vector<std::string> clients;
  for (const v1::TaskOutcome& outcome : round.outcomes()) {
    if (outcome.counted() && outcome.kind() == kind) {
      clients.push_back(outcome.client());
    }
  }
  std::ranges::sort(clients);
  return clients;
}

}  // namespace parley
