// Simulates the peers of a failure-free gossip run without the protocol. The
// arithmetic and its order are the same, so the models are bit-identical. The
// exception is an exported model's buffers, such as BatchNorm statistics: each
// peer keeps its own, as in the paper's code.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOCKSTEP_PEERS_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOCKSTEP_PEERS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/gossip/algorithms/algorithm.h"
#include "client/gossip/edge_plan.h"
#include "client/sdk/trainer.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"
#include "tools/sim/part_trainers.h"

namespace parley::decentralization {

// Thread-compatible.
class LockstepPeers {
 public:
  // Perturbs the point at which a peer starts its local steps. The resulting
  // update is added to the unperturbed model.
  using Displace = std::function<void(int peer, ParameterVector* point)>;

  // `config` must be validated, include its data facts, and use d_sgd or
  // exact_average without average_every. Peers begin at `start` unless the run
  // sets start.random.per_peer. Returns the errors of `make_trainer`, StartOf
  // and Schedule::Create.
  static absl::StatusOr<LockstepPeers> Create(const v1::RunConfig& config,
                                              const ParameterVector& start,
                                              const MakeTrainer& make_trainer);

  // Runs one round. Rounds must be run in order, starting at 1. Returns the
  // mean loss of the peers' batches, or a trainer's error.
  absl::StatusOr<double> Round(int64_t round,
                               const Displace& displace = nullptr);

  const std::vector<std::string>& names() const { return names_; }
  const std::vector<ParameterVector>& models() const { return models_; }
  // Returns the number of leading parameters that are not buffers.
  int64_t learned() const { return learned_; }
  // Returns the exact average that peers compute at the end of a run.
  ParameterVector Average() const;

 private:
  struct Peer {
    std::unique_ptr<Trainer> trainer;
    std::unique_ptr<Algorithm> algorithm;
    ParameterVector delta;
    ParameterVector buffers;  // after its last step
  };

  LockstepPeers() = default;
  absl::StatusOr<double> Train(int64_t round, int peer,
                               const Displace& displace);
  // Sets scratch_ to the change that mixing makes to the peer's sent model.
  void FoldEdges(int64_t round, int peer);

  std::unique_ptr<EdgePlan> plan_;  // null if the peers average exactly
  int64_t learned_ = 0;
  std::vector<Peer> peers_;
  std::vector<std::string> names_;
  std::vector<ParameterVector> models_, sent_;
  ParameterVector scratch_;
};

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOCKSTEP_PEERS_H_
