// The parameters and requirements of the gossip algorithms in run.proto.
#ifndef PARLEY_COMMON_FEATURES_GOSSIP_ALGORITHM_H_
#define PARLEY_COMMON_FEATURES_GOSSIP_ALGORITHM_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "absl/strings/string_view.h"
#include "common/model/lbfgs.h"
#include "common/wire/codec.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The parameters of gossip.outer.
struct OuterStepOptions {
  double step_size = 1;
  double momentum = 0;
  bool nesterov = false;
};

// An algorithm and its parameters. `kind` is the name of its field in message
// Gossip and determines which parameters apply. Names must have static storage.
struct AlgorithmOptions {
  absl::string_view kind = "d_sgd";
  bool combine = false;  // d_sgd, gradient_tracking: adapt then combine
  double momentum = 0;   // d_sgd, decent_lam, clipped_gossip
  // For choco: the compressor's field name in message Choco, the fraction of
  // elements that top and random send, γ, and the seed for random indices.
  absl::string_view compressor = {};
  double share = 1;
  double consensus_step = 1;
  uint64_t seed = 0;
  // For clipped_gossip: the radius, or 0 if it adapts so as to clip the
  // `faulty` farthest neighbours.
  double radius = 0;
  int faulty = 0;
  // For the compressor `compress`: its ratio, and the tensors that travel.
  // Without them, it treats the model as one vector.
  double ratio = 0;
  std::vector<TensorSpec> tensors = {};
  std::optional<OuterStepOptions> outer = {};  // d_sgd, exact_average
  std::optional<LbfgsOptions> lbfgs = {};      // exact_average
  bool weighs_rows = false;                    // gossip.weights: ROWS
  bool weighs_steps = false;  // Those weights correct for unequal steps.
  // Returns how far so many steps lead, as StepDivisor does.
  std::function<double(double steps)> reach = std::identity();
  bool equal_steps = false;
  bool leaves_out_outliers = false;
  bool corrects_drift = false;
  int64_t pooled_classes = 0;  // Their number, with local.pooled_classes.
  // The ranges of the learned parameters, and of the running statistics and
  // counters. The former may be empty if the latter are.
  std::vector<ElementRange> learned = {};
  std::vector<ElementRange> statistics = {};
};

// Every algorithm must set each field that has no default.
struct AlgorithmTraits {
  // True if local steps finish before sending; otherwise the two overlap.
  bool trains_first;
  // Whether the mixing matrix W must be symmetric, and constant across rounds.
  bool symmetric;
  bool fixed;
  // True if peers push shares one way instead of exchanging, on any graph.
  bool flows = false;
  bool averages = false;  // true if every round computes the exact average
  // True if peers run asynchronously and average in pairs.
  bool pairs = false;
  // Model-sized state vectors, besides x, the gradient and per-round buffers.
  int states;
  // True if it also keeps one model-sized vector per neighbour.
  bool edge_states = false;
  int sent_models = 1;  // per exchange
  // Model-sized vectors that a joining peer copies: x, and any shared state.
  int copied_models = 1;
  // True if it mixes with (I + W)/2 instead of W.
  bool lazy = false;
  // True if it limits each neighbour's influence. Mixing then does not conserve
  // the sum over the peers, and there is no final average: each peer ends with
  // its own model, and the first peer's stands for the run.
  bool robust = false;
};

// `config` must have its defaults filled in.
AlgorithmOptions AlgorithmOptionsOf(const v1::RunConfig& config);
// The same, with what follows from the model.
AlgorithmOptions AlgorithmOptionsOf(const v1::RunConfig& config,
                                    const ParameterSpec& spec);

// Returns the oneof case that options.kind names. Aborts if there is none.
v1::Gossip::AlgorithmCase AlgorithmOf(const AlgorithmOptions& options);
AlgorithmTraits TraitsOf(const AlgorithmOptions& options);

// Returns whether a round computes W·x from the models x that peers send, so
// that its contraction factor is defined.
inline bool MixesWhatItSends(const AlgorithmTraits& traits) {
  return !traits.edge_states && !traits.pairs;
}

// Returns whether each peer's model is the exact average after every round.
inline bool HoldsAverage(const AlgorithmOptions& options) {
  return TraitsOf(options).averages && !options.outer;
}

// Like AlgorithmOf, for options.compressor.
v1::Choco::CompressorCase CompressorOf(const AlgorithmOptions& options);

// Returns the number of model-sized vectors that a peer holds at once: the
// algorithm's states, x, Δ, and three per model sent (the snapshot, the mix and
// the incoming model). `neighbours` matters only with edge_states.
int64_t PeerVectors(const AlgorithmTraits& traits, int64_t neighbours);

// For a compressed model of `elements` values of `size` bytes each, these
// return how many values top and random send, and a payload's size in bytes.
inline constexpr int64_t kInt8Block = 4096;  // numbers that share a scale
int64_t SentNumbers(const AlgorithmOptions& options, int64_t elements);
int64_t CompressedBytes(const AlgorithmOptions& options, int64_t size,
                        int64_t elements);

// Returns whether choco's first exchange carries whole models. The initial
// model is random, so the codec would spend many rounds on it.
inline bool StartsInFull(const AlgorithmOptions& options) {
  return options.compressor == "compress";
}

// Returns the codec of the compressor `compress`.
Codec CodecOf(const AlgorithmOptions& options, DType dtype, int64_t elements);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_GOSSIP_ALGORITHM_H_
