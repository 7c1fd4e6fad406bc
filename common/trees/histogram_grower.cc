#include <algorithm>
#include <cmath>
#include <deque>
#include <utility>

#include "common/trees/binned_rows.h"
#include "common/trees/grower.h"

namespace parley {
namespace {

// The sums of some rows. They wrap around if a site has sent nonsense.
struct NodeSums {
  uint64_t gradient = 0;
  uint64_t hessian = 0;

  NodeSums operator+(NodeSums other) const {
    return {gradient + other.gradient, hessian + other.hessian};
  }
  NodeSums operator-(NodeSums other) const {
    return {gradient - other.gradient, hessian - other.hessian};
  }
};

class HistogramGrower final : public Grower {
 public:
  HistogramGrower(const TreeSettings& settings, const v1::TreeStart& start)
      : settings_(settings),
        start_(start),
        first_slots_(FirstSlots(start)),
        words_(int64_t{2} * first_slots_.back()),
        gradient_scale_(std::exp2(start.gradient_exponent() + kGradientBits)),
        hessian_unit_(std::exp2(start.hessian_exponent())),
        lambda_(static_cast<float>(settings.lambda)),
        least_hessian_(std::max<double>(
            static_cast<float>(settings.min_child_weight), hessian_unit_)),
        trees_(settings.outputs(), GrownTree(settings)) {
    for (int output = 0; output < settings.outputs(); ++output) {
      open_.push_back({output, 0, {}});
    }
  }

  int64_t Ask(v1::TreeRound& question) const override {
    for (const GrownTree& tree : trees_) *question.add_trees() = tree.outline;
    for (int64_t i = 0; i < Asked(); ++i) {
      question.mutable_trees(open_[i].output)->add_nodes(open_[i].node);
    }
    return Asked() * words_;
  }

  void Take(absl::Span<const uint64_t> sum, double) override {
    const int64_t asked = Asked();
    // The answer is in the order of the outputs.
    std::stable_sort(
        open_.begin(), open_.begin() + asked,
        [](const Open& a, const Open& b) { return a.output < b.output; });
    for (int64_t i = 0; i < asked; ++i) {
      Open open = std::move(open_.front());
      open_.pop_front();
      const auto histogram = sum.subspan(i * words_, words_);
      Grow(open.output, open.node, histogram);
      if (open.node == 0) continue;
      for (int64_t w = 0; w < words_; ++w) open.parent[w] -= histogram[w];
      Grow(open.output, open.node + (open.node % 2 == 1 ? 1 : -1), open.parent);
    }
  }

  const std::vector<GrownTree>& trees() const override { return trees_; }

 private:
  // A node whose histogram is needed. Its sibling's is the rest of the
  // parent's.
  struct Open {
    int output;
    int node;
    std::vector<uint64_t> parent;
  };
  struct Choice {
    float gain = 0;  // In the units of Score.
    int feature = 0;
    int bin = 0;
    bool missing_left = false;
    NodeSums left = {};
  };

  int64_t Asked() const {
    return std::min(std::ssize(open_), kMaxTreeWords / words_);
  }

  double HessianOf(NodeSums sums) const {
    return static_cast<double>(static_cast<int64_t>(sums.hessian)) *
           hessian_unit_;
  }
  // Returns the gradient divided by `gradient_scale_`.
  static double GradientOf(NodeSums sums) {
    return static_cast<double>(static_cast<int64_t>(sums.gradient)) /
           (int64_t{1} << kGradientBits);
  }
  // Returns G² / (H + λ). It is rounded as in XGBoost, so that splits whose
  // gains tie there also tie here.
  float Score(NodeSums sums) const {
    return static_cast<float>(GradientOf(sums) * GradientOf(sums)) /
           static_cast<float>(HessianOf(sums) + lambda_);
  }

  void MakeLeaf(NodeSums sums, TreeNode& node) const {
    const double hessian = HessianOf(sums);
    const double step =
        hessian < least_hessian_
            ? 0
            : -GradientOf(sums) * gradient_scale_ / (hessian + lambda_);
    node = {.kind = TreeNode::kLeaf,
            .value = SaturateToFloat(step) *
                     static_cast<float>(settings_.learning_rate),
            .cover = SaturateToFloat(std::max(hessian, hessian_unit_))};
  }

  // Of equally good splits, the first one that is tried wins.
  Choice BestSplit(absl::Span<const uint64_t> histogram, NodeSums all) const {
    Choice best;
    const float unsplit = Score(all);
    for (int feature = 0; feature < settings_.features; ++feature) {
      const int64_t first = first_slots_[feature];
      const int bins = first_slots_[feature + 1] - first_slots_[feature] - 1;
      const auto slot = [&](int bin) {
        return NodeSums{histogram[2 * (first + bin)],
                        histogram[2 * (first + bin) + 1]};
      };
      const auto consider = [&](int bin, bool missing_left, NodeSums left) {
        if (HessianOf(left) < least_hessian_ ||
            HessianOf(all - left) < least_hessian_) {
          return;
        }
        const float gain = Score(left) + Score(all - left) - unsplit;
        if (gain > best.gain) best = {gain, feature, bin, missing_left, left};
      };
      NodeSums left;
      for (int bin = 0; bin < bins; ++bin) {
        left = left + slot(bin);
        if (slot(bin).hessian != 0) consider(bin, false, left);
      }
      if (slot(bins).hessian == 0) continue;
      left = all;
      for (int bin = bins - 1; bin > 0; --bin) {
        left = left - slot(bin);
        if (slot(bin).hessian != 0) consider(bin - 1, true, left);
      }
    }
    return best;
  }

  void Grow(int output, int node, absl::Span<const uint64_t> histogram) {
    NodeSums all;
    for (int64_t slot = 0; slot < first_slots_[1]; ++slot) {
      all = all + NodeSums{histogram[2 * slot], histogram[2 * slot + 1]};
    }
    GrownTree& tree = trees_[output];
    MakeLeaf(all, tree.nodes[node]);
    const Choice best = BestSplit(histogram, all);
    const double gain = best.gain * gradient_scale_ * gradient_scale_;
    // XGBoost's threshold would leave tiny targets without any split.
    const double smallness = std::min(1.0, 128 * gradient_scale_);
    if (!(gain > 1e-6 * smallness * smallness)) return;

    v1::TreeOutline::Split split;
    split.set_node(node);
    split.set_feature(best.feature);
    split.set_bin(best.bin);
    split.set_missing_left(best.missing_left);
    tree.Split(split, start_);
    tree.nodes[node].gain = SaturateToFloat(gain);
    const int left = 2 * node + 1;
    MakeLeaf(best.left, tree.nodes[left]);
    MakeLeaf(all - best.left, tree.nodes[left + 1]);
    const double on_left = HessianOf(best.left);
    const double on_right = HessianOf(all - best.left);
    if (left < settings_.nodes() / 2 &&
        std::max(on_left, on_right) >= 2 * least_hessian_) {
      open_.push_back({output,
                       on_left <= on_right ? left : left + 1,
                       {histogram.begin(), histogram.end()}});
    }
  }

  const TreeSettings& settings_;
  const v1::TreeStart& start_;
  const std::vector<int32_t> first_slots_;
  const int64_t words_;          // Of one histogram.
  const double gradient_scale_;  // About the size of a row's gradient.
  const double hessian_unit_;
  const double lambda_;
  const double least_hessian_;  // Of a child.
  std::vector<GrownTree> trees_;
  std::deque<Open> open_;
};

}  // namespace

std::unique_ptr<Grower> MakeHistogramGrower(const TreeSettings& settings,
                                            const v1::TreeStart& start) {
  return std::make_unique<HistogramGrower>(settings, start);
}

}  // namespace parley
