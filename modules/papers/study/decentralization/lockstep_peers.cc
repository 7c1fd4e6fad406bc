#include "modules/papers/study/decentralization/lockstep_peers.h"

#include <utility>

#include "client/gossip/exact_average.h"
#include "client/gossip/vectors.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/features/run_gossip.h"
#include "common/setup/start.h"
#include "tools/sim/client_name.h"

namespace parley::decentralization {
namespace {

ParameterVector RingAverage(const std::vector<ParameterVector>& all) {
  return *ExactAverage(static_cast<int>(all.size()), [&](int peer) {
    return absl::StatusOr<WeightedModel>(WeightedModel{all[peer].Clone()});
  });
}

}  // namespace

absl::StatusOr<LockstepPeers> LockstepPeers::Create(
    const v1::RunConfig& config, const ParameterVector& start,
    const MakeTrainer& make_trainer) {
  const v1::Gossip& gossip = config.gossip();
  PARLEY_CHECK(gossip.has_d_sgd() || gossip.has_exact_average());
  PARLEY_CHECK(gossip.average_every() == 0);
  const int count = config.data().partition().parts();
  LockstepPeers all;
  all.learned_ = config.model().has_exported()
                     ? config.model().exported().learned()
                     : start.elements();
  if (gossip.has_d_sgd()) {
    PARLEY_ASSIGN_OR_RETURN(
        std::unique_ptr<const Schedule> schedule,
        Schedule::Create(GossipTopologyOf(config),
                         {.seed = config.seed(), .peers = count}));
    all.plan_ = std::make_unique<EdgePlan>(std::move(schedule));
  }
  for (int peer = 0; peer < count; ++peer) {
    PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Trainer> trainer,
                            make_trainer(peer));
    all.peers_.push_back({std::move(trainer),
                          MakeAlgorithm(AlgorithmOptionsOf(config), peer,
                                        start.dtype(), start.elements()),
                          start.Clone(),
                          {start.dtype(), start.elements() - all.learned_}});
    all.names_.push_back(ClientNameOf(peer, count));
    all.models_.push_back(start.Clone());
    if (config.start().random().per_peer()) {
      PARLEY_ASSIGN_OR_RETURN(all.models_.back(),
                              StartOf(config, all.names_.back()));
    }
    all.sent_.push_back(start.Clone());
  }
  all.scratch_ = start.Clone();
  return all;
}

absl::StatusOr<double> LockstepPeers::Train(int64_t round, int peer,
                                            const Displace& displace) {
  const ParameterVector* point = &models_[peer];
  if (displace) {
    CopyInto(*point, &scratch_);
    displace(peer, &scratch_);
    point = &scratch_;
  }
  ParameterVector& delta = peers_[peer].delta;
  CopyInto(*point, &delta);
  TrainTask task;
  task.round = round;
  task.client = names_[peer];
  PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                          peers_[peer].trainer->Train(task, delta));
  if (learned_ < delta.elements())
    CopyRange(delta, learned_, delta.elements(), &peers_[peer].buffers, 0);
  AddScaled(-1, *point, &delta);
  return result.metrics["loss"];
}

// Directed edges carry push-sum's weights too, which stay 1 while none is lost.
void LockstepPeers::FoldEdges(int64_t round, int peer) {
  SetZero(&scratch_);
  double given = 0;
  for (const PlannedEdge& edge : plan_->EdgesOf(round, peer)) {
    if (plan_->schedule().symmetric()) {
      AddDifference(edge.in, sent_[edge.peer], sent_[peer], &scratch_);
      continue;
    }
    if (edge.in != 0) AddScaled(edge.in, sent_[edge.peer], &scratch_);
    given += edge.out;
  }
  if (given != 0) AddScaled(-given, sent_[peer], &scratch_);
}

absl::StatusOr<double> LockstepPeers::Round(int64_t round,
                                            const Displace& displace) {
  const int count = static_cast<int>(peers_.size());
  double losses = 0;
  for (int peer = 0; peer < count; ++peer) {
    PARLEY_ASSIGN_OR_RETURN(const double loss, Train(round, peer, displace));
    losses += loss;
    peers_[peer].algorithm->Prepare(round, models_[peer], peers_[peer].delta,
                                    &sent_[peer]);
  }
  const ParameterVector mean = plan_ ? ParameterVector() : RingAverage(sent_);
  for (int peer = 0; peer < count; ++peer) {
    if (plan_) {
      FoldEdges(round, peer);
    } else {
      CopyInto(mean, &scratch_);
      AddScaled(-1, sent_[peer], &scratch_);
    }
    peers_[peer].algorithm->Mix(&peers_[peer].delta, sent_[peer], &scratch_,
                                &models_[peer]);
    if (const ParameterVector& own = peers_[peer].buffers; own.elements() > 0)
      CopyRange(own, 0, own.elements(), &models_[peer], learned_);
  }
  return losses / count;
}

ParameterVector LockstepPeers::Average() const { return RingAverage(models_); }

}  // namespace parley::decentralization
