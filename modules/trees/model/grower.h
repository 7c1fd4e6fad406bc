// The coordinator's side of one round: it turns sums into trees.
#ifndef PARLEY_MODULES_TREES_MODEL_GROWER_H_
#define PARLEY_MODULES_TREES_MODEL_GROWER_H_

#include <cstdint>
#include <limits>
#include <memory>
#include <vector>

#include "absl/types/span.h"
#include "modules/trees/model/forest.h"
#include "modules/trees/model/settings.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// A tree both as the sites apply it and as the model stores it.
struct GrownTree {
  explicit GrownTree(const TreeSettings& settings) : nodes(settings.nodes()) {}

  void Split(const v1::TreeOutline::Split& split, const v1::TreeStart& start) {
    *outline.add_splits() = split;
    const auto& edges = start.features(split.feature()).edges();
    TreeNode& node = nodes[split.node()];
    node.kind =
        split.missing_left() ? TreeNode::kMissingLeft : TreeNode::kMissingRight;
    node.feature = static_cast<float>(split.feature());
    // A split after the last bin sets the missing values apart.
    node.value = split.bin() < edges.size() ? edges[split.bin()]
                                            : std::numeric_limits<float>::max();
  }

  v1::TreeOutline outline;  // It has only the splits.
  std::vector<TreeNode> nodes;
};

// Converts a number to the nearest finite float.
inline float SaturateToFloat(double x) {
  constexpr double kMax = std::numeric_limits<float>::max();
  return static_cast<float>(x < -kMax ? -kMax : x > kMax ? kMax : x);
}

// Call Ask and Take in turn until Ask returns 0. Thread-compatible.
class Grower {
 public:
  virtual ~Grower() = default;

  // Fills in the next question, and returns the number of words that answer it.
  virtual int64_t Ask(v1::TreeRound& question) const = 0;
  // Takes their sum over the sites. With privacy.dp, `noise` is the standard
  // deviation of its noise, as a multiple of the clipping norm.
  virtual void Take(absl::Span<const uint64_t> sum, double noise) = 0;
  // Returns one tree for each output.
  virtual const std::vector<GrownTree>& trees() const = 0;
};

// Both borrow the settings and `start`.

// Chooses the best splits from histograms, as XGBoost's `hist` method does
// (Chen and Guestrin 2016, equations 5 and 7 and algorithm 3).
std::unique_ptr<Grower> MakeHistogramGrower(const TreeSettings& settings,
                                            const v1::TreeStart& start);

// Draws the splits of round `round` at random, and takes Newton steps from the
// leaves' noised sums (Maddock et al. 2022, "Federated Boosted Decision Trees
// with Differential Privacy").
std::unique_ptr<Grower> MakeRandomGrower(const TreeSettings& settings,
                                         const v1::TreeStart& start,
                                         int64_t round);

// With privacy.dp, a row's gradients and Hessians are divided by these numbers.
// Their norm is then clipped, and the clipping norm is kClippedUnits integers.
struct PrivateScales {
  double gradient;
  double hessian;
};
PrivateScales PrivateScalesOf(const TreeSettings& settings,
                              const v1::TreeStart& start);
inline constexpr double kClippedUnits = 1 << 20;

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_GROWER_H_
