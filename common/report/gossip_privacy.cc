#include "common/report/gossip_privacy.h"

#include <algorithm>
#include <array>

#include "common/base/map_lookup.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_watch.h"
#include "common/report/noised_scores.h"
#include "common/wire/peer_metric_names.h"

namespace parley {

GossipPrivacy::GossipPrivacy(const v1::RunConfig& config) {
  if (!config.privacy().has_dp()) return;
  config_ = config;
  // Without a plan, the peers refuse the run with the reason.
  if (const auto plan = PlanDp(config); plan.ok()) plan_ = *plan;
}

void GossipPrivacy::Annotate(RoundReport& report, bool is_last) {
  if (!plan_) return;
  report.metrics.erase(kPeerRows);
  const auto planned = static_cast<double>(plan_->updates);
  // Asynchronous peers may be any number of steps ahead.
  const double charged =
      config_.gossip().has_ad_psgd()
          ? planned
          : FindValue(report.metrics, kDpUpdates).value_or(0);
  int64_t updates = std::max(
      report.round, static_cast<int64_t>(std::clamp(charged, 0.0, planned)));
  // Repeated rounds may have repeated any number of evaluations.
  const int64_t every = config_.evaluation().every();
  int64_t evaluations = updates > report.round ? plan_->evaluations
                        : every == 0
                            ? int64_t{is_last}
                            : (updates + (is_last ? every - 1 : 0)) / every;
  // A stop has evaluated its average too.
  const auto earlier = static_cast<int64_t>(std::clamp(
      FindValue(report.metrics, kDpEvaluations).value_or(0), 0.0, planned));
  evaluations =
      std::max(evaluations, earlier + (report.held_out.empty() ? 0 : 1));
  // The accountant takes longer than a fast round.
  if (updates > use_.first && updates > 200 && !is_last)
    updates += updates / 100;
  const std::pair use(std::clamp(updates, use_.first, plan_->updates),
                      std::clamp(evaluations, use_.second, plan_->evaluations));
  if (std::exchange(use_, use) != use)
    epsilon_ = std::max(epsilon_, EpsilonAfter(*plan_, use.first, use.second));
  report.epsilon = epsilon_;

  if (is_last && plan_->evaluations > 0 && report.held_out.empty() &&
      !report.metrics.contains(kDpTooNoisy))
    report.metrics[kDpUnscored] = 1;
  auto& means = report.held_out.measures;
  if (!means.contains(kDpCounts[0])) return;
  const double peers = FindValue(means, kDpEvaluators).value_or(1);
  std::array<double, 3> sums = {};
  std::ranges::transform(kDpCounts, sums.begin(),
                         [&](const char* name) { return peers * means[name]; });
  report.held_out = EvaluationOf(
      NoisedScores(config_, sums, plan_->evaluation_noise_multiplier, peers));
  if (report.held_out.empty()) report.metrics[kDpTooNoisy] = 1;
  std::erase_if(report.evaluations, [](const ClientEvaluation& own) {
    return own.measures.contains(kDpCounts[0]);
  });
}

}  // namespace parley
