// Judges a gossip run's evaluations, for the coordinator and the simulator.
#ifndef PARLEY_SERVER_RENDEZVOUS_GOSSIP_JUDGE_H_
#define PARLEY_SERVER_RENDEZVOUS_GOSSIP_JUDGE_H_

#include <cstdint>
#include <string>

#include "common/report/convergence_watch.h"
#include "common/report/round_ranking.h"
#include "common/report/round_report.h"
#include "common/report/same_sites.h"
#include "parley/v1/run.pb.h"
#include "server/run/metric_watch.h"

namespace parley {

// Applies the targets of `stop`, stop.patience and the choice of the best round
// to a run's rounds, in order. Pure and thread-compatible.
class GossipJudge {
 public:
  // Judges the peers' average if the run evaluates it, and ignores a round that
  // lacks it. Otherwise it judges the mean over the peers' own models.
  GossipJudge(const v1::RunConfig& config, bool of_average);

  // Returns why the run ends with this round, or an empty string.
  std::string Add(const RoundReport& report);
  int64_t best_round() const { return ranking_.best().round; }

 private:
  v1::Stop stop_;
  int64_t every_;
  bool of_average_;
  SameSites own_models_;
  MetricWatch watch_;
  RoundRanking ranking_;
  ConvergenceWatch convergence_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_GOSSIP_JUDGE_H_
