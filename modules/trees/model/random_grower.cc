#include <algorithm>

#include "common/base/random.h"
#include "modules/trees/model/grower.h"

namespace parley {
namespace {

class RandomGrower final : public Grower {
 public:
  RandomGrower(const TreeSettings& settings, const v1::TreeStart& start,
               int64_t round)
      : settings_(settings),
        scales_(PrivateScalesOf(settings, start)),
        splits_(settings.nodes() / 2),
        trees_(settings.outputs(), GrownTree(settings)) {
    Rng rng(settings.seed, "", round, "random splits");
    for (GrownTree& tree : trees_) {
      for (int node = 0; node < splits_; ++node) {
        v1::TreeOutline::Split split;
        split.set_node(node);
        split.set_feature(static_cast<int>(rng.Below(settings.features)));
        const int edges = start.features(split.feature()).edges_size();
        split.set_bin(static_cast<int>(rng.Below(std::max(edges, 1))));
        split.set_missing_left(rng.Below(2) == 1);
        tree.Split(split, start);
      }
    }
  }

  int64_t Ask(v1::TreeRound& question) const override {
    if (done_) return 0;
    for (const GrownTree& tree : trees_) *question.add_trees() = tree.outline;
    return 2 * std::ssize(trees_) * (splits_ + 1);
  }

  void Take(absl::Span<const uint64_t> sum, double noise) override {
    const TreePrivacy& privacy = *settings_.privacy;
    const uint64_t* word = sum.data();
    const auto next = [&](double scale) {
      return static_cast<double>(static_cast<int64_t>(*word++)) * scale *
             privacy.clip_norm / kClippedUnits;
    };
    // Noise must not bring a denominator close to 0, and no step is longer than
    // 2, in units of the target's deviation.
    const double damping =
        settings_.lambda + 2 * noise * privacy.clip_norm * scales_.hessian;
    const double longest = 2 * privacy.target_deviation;
    std::vector<double> g(settings_.nodes());
    std::vector<double> h(settings_.nodes());
    const auto score = [&](int i) { return g[i] * g[i] / h[i]; };
    for (GrownTree& tree : trees_) {
      for (int i = splits_; i < settings_.nodes(); ++i) {
        g[i] = next(scales_.gradient);
        h[i] = std::max(next(scales_.hessian), 0.0) + damping;
        const double step = std::clamp(-g[i] / h[i], -longest, longest);
        tree.nodes[i] = {
            .kind = TreeNode::kLeaf,
            .value = SaturateToFloat(settings_.learning_rate * step),
            .cover = SaturateToFloat(h[i])};
      }
      for (int i = splits_ - 1; i >= 0; --i) {
        const int left = 2 * i + 1;
        g[i] = g[left] + g[left + 1];
        h[i] = h[left] + h[left + 1];
        tree.nodes[i].gain =
            SaturateToFloat(score(left) + score(left + 1) - score(i));
        tree.nodes[i].cover = SaturateToFloat(h[i]);
      }
    }
    done_ = true;
  }

  const std::vector<GrownTree>& trees() const override { return trees_; }

 private:
  const TreeSettings& settings_;
  const PrivateScales scales_;
  const int splits_;  // Of one tree, and so the index of its first leaf.
  std::vector<GrownTree> trees_;
  bool done_ = false;
};

}  // namespace

std::unique_ptr<Grower> MakeRandomGrower(const TreeSettings& settings,
                                         const v1::TreeStart& start,
                                         int64_t round) {
  return std::make_unique<RandomGrower>(settings, start, round);
}

PrivateScales PrivateScalesOf(const TreeSettings& settings,
                              const v1::TreeStart& start) {
  // A clipping norm of 1 then shortens no row of two classes, and no residual
  // below √3 deviations.
  if (settings.classes == 0) return {2 * settings.privacy->target_deviation, 2};
  const double heaviest = *std::ranges::max_element(start.class_weights());
  return {heaviest, heaviest};
}

}  // namespace parley
