// A peer's numbers: its model and what the algorithm keeps, what a round sends,
// takes in and mixes, and what is in doubt.
#ifndef PARLEY_CLIENT_GOSSIP_PEER_STATE_H_
#define PARLEY_CLIENT_GOSSIP_PEER_STATE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/gossip/algorithms/algorithm.h"
#include "client/gossip/gossip_events.h"
#include "client/gossip/mixing_sink.h"
#include "client/gossip/vectors.h"
#include "client/sdk/trainer.h"
#include "common/model/parameters.h"
#include "common/report/conservation.h"
#include "common/wire/chunk.h"
#include "common/wire/payload_source.h"
#include "parley/v1/peer.pb.h"

namespace parley {

// Memory: algorithm's states, x, Δ, and traits.sent_models times (sent, mixed,
// staged) models; one more for each doubt, of which an edge may have two, and
// while a peer that joins gets a copy. Model() makes one, too. `parley explain`
// counts them. Train may run beside all else but Mix, Settle and TakeSnapshot;
// of pairs beside Settle, too. The others one at a time.
class PeerState {
 public:
  // Vectors that a doubt keeps: what changes of the peer's next x if the edge
  // counted (exchange, average) or if it did not (flow). Of the average after
  // all rounds it is the next x itself, to the last bit.
  struct Kept {
    v1::PeerUse use;
    bool plain;  // as its round was
    int64_t round;
    ParameterVector change;
    double omega = 0;
    double sum = 0;  // Σ of `change`
  };

  // What mixing only moves.
  using Flow = Balance;

  // `self` of `peers`. `joins`: with nothing, ω = 0, where edges give away.
  // `scratch_folder` is for ScratchVector, which holds the transfers and
  // copies.
  PeerState(const AlgorithmOptions& options, ParameterVector start, int self,
            int peers, bool joins, std::string scratch_folder = "");

  // Of pairs: the local steps that come are made from this x.
  void TakeSnapshot();
  // Runs the local steps at z = x/ω. Errors: what the trainer said; Internal:
  // numbers that are infinite or none.
  absl::StatusOr<TrainResult> Train(Trainer* trainer, TrainTask task);
  // Push-sum divides a change by ω, which falls if transfers are lost or peers
  // join. Call this after Train, so that the step grows by at most `factor`.
  void LimitStep(double factor);
  // Of the latest Train; call it before the next one or Prepare.
  uint64_t Fingerprint(int64_t round) const;
  // Returns whether it has moved nothing but the model's running statistics.
  bool HasOnlyMovedStatistics() const;

  void Weigh(const gossip_effect::Weigh& weigh);

  // What round `round` sends; `plain`: see gossip_effect.
  void Prepare(int64_t round, bool plain);
  // See gossip_effect. Of pairs x changes at once.
  void Fold(const gossip_effect::Fold& fold);
  void Give(int peer, double weight);
  void KeepDoubt(const gossip_effect::KeepDoubt& doubt);
  void Settle(const gossip_effect::Settle& settle);
  // From OpenAllToAll until SumSegment, Staging may run beside Prepare.
  void OpenAllToAll(bool plain);
  void SumSegment(const gossip_effect::SumSegment& sum);
  void CloseAverage(bool applied);
  // Internal: x is no number any more.
  absl::Status Mix();
  // What was staged is the model to begin with.
  void TakeModel();
  void TakeNothing();
  void ChangeEpoch(const gossip_effect::ChangeEpoch& change);

  // Returns the peers' average, or null if it is not `complete` or no peer has
  // a model. It stays until the next call, for KeepBest.
  std::shared_ptr<const ParameterVector> EndEvaluation(bool complete);
  void KeepBest(int64_t round);
  // The best model is null, and its round 0, until one has been kept.
  std::shared_ptr<const ParameterVector> best() const { return best_; }
  int64_t best_round() const { return best_round_; }

  // Visits all that a checkpoint holds. Call it only between rounds. Doubts and
  // the audit's totals are not part of it.
  void Visit(StateVisitor& visitor);
  // Call it after loading. Unless the peers and their graph are the `same` as
  // in the checkpoint, the algorithm continues as in a new epoch.
  void OnLoaded(int64_t next_round, bool same);
  double rows() const { return rows_; }  // As in the latest Weigh.
  double largest_norm() const { return largest_norm_; }  // Likewise.
  CommonValues common() const;  // Likewise, as far as the run uses them.
  // Of the learned parameters in the latest Train, or 0 if nothing needs them.
  struct Norms {
    double model = 0;
    double change = 0;
  };
  Norms norms() const { return norms_; }
  // The ranges of x without running statistics and counters.
  const std::vector<ElementRange>& learned() const { return learned_; }

  // Where the payload of a step is to be put, and where it comes from. Both
  // stay valid whatever happens to the state. What an edge brings is mixed in
  // as it comes: until it is folded, or something else is staged, mixed() stays
  // as it was.
  std::shared_ptr<PayloadSink> Staging(const gossip_effect::Arm& arm);
  std::shared_ptr<ChunkSource> Source(int peer, const v1::PeerStep& step) const;
  // What goes into Begin: the ω that goes with a payload, and its bytes.
  double OmegaOf(const v1::PeerStep& step) const;
  uint64_t BytesOf(int peer, const v1::PeerStep& step) const;

  const ParameterVector& x() const { return x_; }
  // Of the round that was mixed last: what the peer sent, and what mixing
  // changed of it.
  const ParameterVector& sent() const { return *sent_; }
  const ParameterVector& mixed() const { return *mixed_; }
  double omega() const { return omega_; }
  ParameterVector Model() const;  // x/ω
  uint64_t ModelHash() const;     // Model().Hash()
  double SquaredNorm() const;     // ‖x‖²
  // By peer (−1: of an average). Of an edge there are two where one is settled
  // but for the change, which Settle makes.
  const std::multimap<int, Kept>& doubts() const { return doubts_; }
  // By peer: what has come over an edge so far less what has gone, as far as it
  // is used. The two ends' add up to 0, but for what one of them is in doubt
  // about.
  const std::map<int, Flow>& flows() const { return flows_; }
  // Of peers that are gone.
  const Flow& gone() const { return gone_; }
  // What there is here: Σ of the numbers of x, of those that the algorithm
  // mixes beside x, too; and ω. But for rounding it is what was added, and what
  // has come over edges.
  Flow balance() const { return {Sum(), omega_}; }
  // What the peer began with, and what its local steps, all that an algorithm
  // carries on from earlier rounds, and exact averages have added since.
  const Flow& added() const { return added_; }
  // Σ_k W_jk·‖x_j − x_k‖² over what was folded this round: ρ-times a bound of
  // the consensus distance, from neighbours alone.
  double neighbour_distance() const { return neighbour_distance_; }

 private:
  struct Range {
    int64_t begin, end;
  };

  // Makes it a vector of so many elements that nobody else holds.
  void Renew(int64_t elements, std::shared_ptr<ParameterVector>* numbers) const;
  // Returns segment `index` of a vector that is cut into one per peer.
  Range Segment(int index, int64_t elements) const;
  // Returns the segment that moves in a step of an average, in either plan.
  Range SegmentOf(int sender, int receiver, const v1::PeerStep& step) const;
  // Returns where an all-to-all average stages the part that `sender` sends.
  Range SlotOf(int sender, int64_t elements) const;
  // Returns a piece of a segment or slot of an all-to-all average.
  Range PieceOf(Range range, int piece) const;
  int Pieces() const;
  void FoldSegment(const v1::PeerStep& step, double omega);
  // The sum so far, to be changed.
  ParameterVector& Mixed();
  // mixed = mean − sent, and the same of ω. Returns Σ mixed.
  double TakeMean(ParameterVector* mixed, double* omega) const;
  // The two cases of Mix: mixed_ holds the peers' total, or a change of sent_.
  void MixMean();
  void MixChange();
  // Takes their place with local.lbfgs.
  void StepByLbfgs(bool has_total);
  void AverageStatistics();
  // Whether delta_ is shared with a trainer in another process.
  bool TrainerMapsDelta() const { return delta_.descriptor() >= 0; }
  double MeanOmega() const;
  double Sum() const;

  const std::string scratch_folder_;
  const std::unique_ptr<Algorithm> algorithm_;
  const AlgorithmTraits traits_;
  // Whether the algorithm is exact_average without an outer step or weights.
  // Its rounds take the fused passes of average_kernels.h, which give the
  // algorithm's bits.
  const bool fused_;
  const bool holds_average_;  // As HoldsAverage.
  const bool measures_norms_;
  const std::vector<ElementRange> learned_;
  const std::vector<ElementRange> statistics_;
  int self_;
  int peers_;

  std::optional<Lbfgs> lbfgs_;
  ParameterVector x_;
  double omega_ = 1;
  ParameterVector delta_;
  ParameterVector base_;  // of pairs: x where Δ began
  // Σ Δ, from a fused Train until Mix. delta_ then holds x + Δ until Prepare.
  std::optional<double> trained_sum_;
  bool mean_due_ = false;        // mixed_ holds the peers' total, for MixMean
  bool delta_is_model_ = false;  // MixMean has copied x there for the trainer.
  // Describes x from MixMean until x changes. While it does, the next Train
  // finds a copy of x in delta_, unless TrainerMapsDelta().
  std::optional<MeanSummary> summary_;

  // Of the round. Shared with transfers under way.
  bool plain_ = false;
  std::shared_ptr<ParameterVector> sent_;
  std::shared_ptr<ParameterVector> mixed_;  // null: nothing yet
  std::shared_ptr<ParameterVector> staged_;
  std::shared_ptr<ParameterVector> spare_;  // in place of one of the two
  std::shared_ptr<MixingSink> mixing_;      // if that staged, or is to
  double mixed_omega_ = 0;
  std::map<int, double> given_;  // weights, by peer
  double neighbour_distance_ = 0;
  std::map<int, double> omegas_;  // of an average, by peer; absent means 0

  double rows_ = 0;
  std::optional<double> equal_steps_;  // Only if the run has that setting.
  std::vector<double>
      class_shares_;  // Likewise; all are 0 until they are known.
  double largest_norm_ = 0;
  // With correct_drift, it is 1 if the last change was discarded, and else 0.
  std::optional<int64_t> was_left_out_;
  Norms norms_;
  std::shared_ptr<ParameterVector> average_, best_;
  int64_t best_round_ = 0;

  std::multimap<int, Kept> doubts_;
  std::map<int, Flow> flows_;
  Flow gone_;
  Flow added_;
  // All peers of an all-to-all average get the same sum of this peer's segment.
  std::shared_ptr<SharedChecksums> sum_checksums_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_GOSSIP_PEER_STATE_H_
