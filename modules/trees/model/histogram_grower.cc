#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <deque>
#include <limits>
#include <numeric>
#include <utility>

#include "common/kernels/wide_vectors.h"
#include "common/privacy/tally.h"
#include "modules/trees/model/binned_rows.h"
#include "modules/trees/model/grower.h"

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

// The steps that monotone constraints allow in a node and below it.
struct StepBounds {
  float low = std::numeric_limits<float>::lowest();
  float high = std::numeric_limits<float>::max();
};

// Rules out most splits of a node without a division. It rejects only those
// that fall short by more than float32 rounds, so it changes no choice.
class SplitScreen {
 public:
  SplitScreen(NodeSums all, double hessian_unit, double lambda)
      : hessian_unit_(hessian_unit),
        gradient_(static_cast<double>(static_cast<int64_t>(all.gradient))),
        hessian_(static_cast<double>(static_cast<int64_t>(all.hessian))),
        lambda_(lambda / hessian_unit) {}

  // Sets the sum of G² / (H + λ) over both sides that a split must exceed.
  void Require(double score) {
    constexpr double kNormal = std::numeric_limits<float>::min();
    if (hessian_unit_ < kNormal) return;
    required_ = (score * (1 - 1e-5) - kNormal) * hessian_unit_ *
                std::exp2(2 * kGradientBits);
  }

  bool is_set() const { return required_ > 0; }

  // Adds the slots from `bin` on to `left`, several at a time, as long as it
  // can reject a split after each of them. Returns the first bin that it has
  // not added.
  int Skip(const uint64_t* slots, int bin, int bins, NodeSums& left) const {
    return WithWideVectors([=, *this, &left]() {
      GradientPair sum = {left.gradient, left.hessian};
      int at = bin;
      while (at + 4 <= bins) {
        if (at % kRange == 0 && at + kRange <= bins &&
            SkipRange(slots + int64_t{2} * at, sum)) {
          at += kRange;
          continue;
        }
        const auto slot = [&](int i) {
          GradientPair pair;
          std::memcpy(&pair, slots + int64_t{2} * (at + i), sizeof pair);
          return pair;
        };
        const GradientPair a = sum + slot(0), b = a + slot(1);
        const GradientPair c = b + slot(2), d = c + slot(3);
        if (!Rejects(__builtin_shufflevector(a, c, 0, 1, 2, 3),
                     __builtin_shufflevector(b, d, 0, 1, 2, 3))) {
          break;
        }
        sum = d;
        at += 4;
      }
      left = {sum[0], sum[1]};
      return at;
    });
  }

 private:
  static constexpr int kSlotsAhead = 128;  // They are prefetched.
  static constexpr int kRange = 16;

  using Words [[gnu::vector_size(32)]] = uint64_t;
  using Reals [[gnu::vector_size(32)]] = double;

  // Adds kRange slots to `left` if it can reject a split after each of them.
  // Their partial sums lie in the rectangle that their negative and their
  // positive numbers span. The score is convex, so it is highest at a corner.
  // This assumes valid sums: no Hessian is negative, and nothing overflows.
  bool SkipRange(const uint64_t* slots, GradientPair& left) const {
    using Signed [[gnu::vector_size(32)]] = int64_t;
    Words all = {}, negative = {};
#pragma GCC unroll 16
    for (int64_t i = 0; i < kRange; i += 2) {
      if (i % 4 == 0) __builtin_prefetch(slots + 2 * (i + kSlotsAhead));
      Words two;
      std::memcpy(&two, slots + 2 * i, sizeof two);
      all += two;
      negative +=
          two & reinterpret_cast<Words>(reinterpret_cast<Signed>(two) < 0);
    }
    all += __builtin_shufflevector(all, all, 2, 3, 0, 1);
    negative += __builtin_shufflevector(negative, negative, 2, 3, 0, 1);
    const Words start = __builtin_shufflevector(left, left, 0, 1, 0, 1);
    const Words low = start + negative, high = start + all - negative;
    if (!Rejects(__builtin_shufflevector(low, high, 0, 1, 2, 7),
                 __builtin_shufflevector(high, low, 0, 1, 2, 7))) {
      return false;
    }
    left += __builtin_shufflevector(all, all, 0, 1);
    return true;
  }

  // Takes the gradients and Hessians on the left of four splits.
  bool Rejects(const Words& two, const Words& others) const {
    // An integer below 2^51 converts exactly as the low bits of this number.
    constexpr double kBase = 0x1.8p52;
    constexpr auto kBaseBits = std::bit_cast<uint64_t>(kBase);
    const Words g_bits =
        __builtin_shufflevector(two, others, 0, 4, 2, 6) + kBaseBits;
    const Words h_bits =
        __builtin_shufflevector(two, others, 1, 5, 3, 7) + kBaseBits;
    const Words inexact = ((g_bits ^ kBaseBits) | (h_bits ^ kBaseBits)) >> 52;
    const Reals g = reinterpret_cast<Reals>(g_bits) - kBase;
    const Reals h = reinterpret_cast<Reals>(h_bits) - kBase;
    const Reals right_g = gradient_ - g;
    const Reals left_h = h + lambda_, right_h = hessian_ - h + lambda_;
    const auto short_of = g * g * right_h + right_g * right_g * left_h <
                          required_ * left_h * right_h;
    const Words open = ~reinterpret_cast<Words>(short_of) | inexact;
    const auto any = __builtin_shufflevector(open, open, 0, 1) |
                     __builtin_shufflevector(open, open, 2, 3);
    return (any[0] | any[1]) == 0;
  }

  const double hessian_unit_;
  // These are in the units of the integers.
  const double gradient_;
  const double hessian_;
  const double lambda_;
  double required_ = 0;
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
        trees_(settings.outputs(), GrownTree(settings)),
        bounds_(settings.nodes()) {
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
      if (const int child = Grow(open.output, open.node, histogram)) {
        open_.push_back(
            {open.output, child, {1, {histogram.begin(), histogram.end()}}});
      }
      if (open.node == 0) continue;
      open.parent.Subtract(histogram);
      const int sibling = open.node + (open.node % 2 == 1 ? 1 : -1);
      open.node = Grow(open.output, sibling, open.parent.words);
      if (open.node > 0) open_.push_back(std::move(open));
    }
  }

  const std::vector<GrownTree>& trees() const override { return trees_; }

 private:
  // A node whose histogram is needed. Its sibling's is the rest of the
  // parent's.
  struct Open {
    int output;
    int node;
    Tally::Entry parent;
  };
  struct Choice {
    float gain = 0;  // In the units of Score.
    int feature = 0;
    int bin = 0;
    bool missing_left = false;
    NodeSums left = {};
    int direction = 0;  // The sign that the right step minus the left may have.
  };

  int64_t Asked() const {
    return std::min(std::ssize(open_), kMaxTreeWords / words_);
  }

  bool CanSplit(double hessian) const { return hessian >= 2 * least_hessian_; }

  double HessianOf(NodeSums sums) const {
    return static_cast<double>(static_cast<int64_t>(sums.hessian)) *
           hessian_unit_;
  }
  // Returns the gradient divided by `gradient_scale_`.
  static double GradientOf(NodeSums sums) {
    return static_cast<double>(static_cast<int64_t>(sums.gradient)) /
           (int64_t{1} << kGradientBits);
  }
  // Returns the allowed step that is closest to −G / (H + λ).
  float Step(NodeSums sums, StepBounds bounds) const {
    const double hessian = HessianOf(sums);
    if (hessian < least_hessian_) return 0;
    return std::clamp(SaturateToFloat(-GradientOf(sums) * gradient_scale_ /
                                      (hessian + lambda_)),
                      bounds.low, bounds.high);
  }
  // Returns −(2Gw + (H + λ)w²) for that step w, which is G² / (H + λ) without
  // constraints. It is rounded as in XGBoost, so that splits whose gains tie
  // there also tie here.
  float Score(NodeSums sums, StepBounds bounds) const {
    if (!settings_.monotone.empty()) {
      const double w = Step(sums, bounds) / gradient_scale_;
      const float curvature =
          static_cast<float>(HessianOf(sums)) + static_cast<float>(lambda_);
      return -(2 * static_cast<float>(GradientOf(sums)) *
                   static_cast<float>(w) +
               curvature * static_cast<float>(w * w));
    }
    return static_cast<float>(GradientOf(sums) * GradientOf(sums)) /
           static_cast<float>(HessianOf(sums) + lambda_);
  }

  void MakeLeaf(NodeSums sums, StepBounds bounds, TreeNode& node) const {
    const double hessian = HessianOf(sums);
    node = {.kind = TreeNode::kLeaf,
            .value = Step(sums, bounds) *
                     static_cast<float>(settings_.learning_rate),
            .cover = SaturateToFloat(std::max(hessian, hessian_unit_))};
  }

  // Of equally good splits, the first one that is tried wins.
  Choice BestSplit(absl::Span<const uint64_t> histogram, NodeSums all,
                   StepBounds bounds) const {
    Choice best;
    const float unsplit = Score(all, bounds);
    SplitScreen screen(all, hessian_unit_, lambda_);
    for (int feature = 0; feature < settings_.features; ++feature) {
      const int64_t first = first_slots_[feature];
      const int bins = first_slots_[feature + 1] - first_slots_[feature] - 1;
      const auto slot = [&](int bin) {
        return NodeSums{histogram[2 * (first + bin)],
                        histogram[2 * (first + bin) + 1]};
      };
      const auto constraint = settings_.monotone.find(feature);
      int direction =
          constraint == settings_.monotone.end() ? 0 : constraint->second;
      const auto consider = [&](int bin, bool missing_left, NodeSums left) {
        if (HessianOf(left) < least_hessian_ ||
            HessianOf(all - left) < least_hessian_) {
          return;
        }
        const float gain =
            Score(left, bounds) + Score(all - left, bounds) - unsplit;
        if (!(gain > best.gain)) return;
        const double rise =
            double{Step(all - left, bounds)} - Step(left, bounds);
        if (direction * rise < 0) return;
        best = {gain, feature, bin, missing_left, left, direction};
        if (settings_.monotone.empty()) screen.Require(double{gain} + unsplit);
      };
      NodeSums left;
      for (int bin = 0; bin < bins; ++bin) {
        if (bin % 4 == 0 && screen.is_set()) {
          bin = screen.Skip(&histogram[2 * first], bin, bins, left);
          if (bin == bins) break;
        }
        left = left + slot(bin);
        if (slot(bin).hessian != 0) consider(bin, false, left);
      }
      if (slot(bins).hessian == 0) continue;
      // With the missing values on the left, splits are tried from the top.
      left = slot(bins);
      const int rejected = screen.Skip(&histogram[2 * first], 0, bins, left);
      left = all;
      for (int bin = bins - 1; bin > rejected; --bin) {
        left = left - slot(bin);
        if (slot(bin).hessian != 0) consider(bin - 1, true, left);
      }
      // Missing values that are set apart may be above or below all others.
      direction = -direction;
      if (direction != 0) consider(bins - 1, false, all - slot(bins));
    }
    return best;
  }

  // Returns the child whose histogram is needed next, or 0 if there is none.
  int Grow(int output, int node, absl::Span<const uint64_t> histogram) {
    NodeSums all;
    for (int64_t slot = 0; slot < first_slots_[1]; ++slot) {
      all = all + NodeSums{histogram[2 * slot], histogram[2 * slot + 1]};
    }
    GrownTree& tree = trees_[output];
    const StepBounds bounds = bounds_[node];
    MakeLeaf(all, bounds, tree.nodes[node]);
    if (!CanSplit(HessianOf(all))) return 0;
    const Choice best = BestSplit(histogram, all, bounds);
    const double gain = best.gain * gradient_scale_ * gradient_scale_;
    // XGBoost's threshold would leave tiny targets without any split.
    const double size =
        settings_.weighted
            ? std::exp2(start_.gradient_exponent()) / hessian_unit_
            : gradient_scale_;
    const double smallness = std::min(1.0, 128 * size);
    if (!(gain > 1e-6 * smallness * smallness)) return 0;

    v1::TreeOutline::Split split;
    split.set_node(node);
    split.set_feature(best.feature);
    split.set_bin(best.bin);
    split.set_missing_left(best.missing_left);
    tree.Split(split, start_);
    tree.nodes[node].gain = SaturateToFloat(gain);
    const int left = 2 * node + 1;
    MakeLeaf(best.left, bounds, tree.nodes[left]);
    MakeLeaf(all - best.left, bounds, tree.nodes[left + 1]);
    bounds_[left] = bounds_[left + 1] = bounds;
    if (best.direction != 0) {
      // As in XGBoost's TreeEvaluator, neither side may cross the middle.
      const float middle =
          std::midpoint(Step(best.left, bounds), Step(all - best.left, bounds));
      bounds_[best.direction > 0 ? left : left + 1].high = middle;
      bounds_[best.direction > 0 ? left + 1 : left].low = middle;
    }
    const double on_left = HessianOf(best.left);
    const double on_right = HessianOf(all - best.left);
    if (left < settings_.nodes() / 2 && CanSplit(std::max(on_left, on_right))) {
      return on_left <= on_right ? left : left + 1;
    }
    return 0;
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
  std::vector<StepBounds> bounds_;  // By node. Constraints imply one output.
  std::deque<Open> open_;
};

}  // namespace

std::unique_ptr<Grower> MakeHistogramGrower(const TreeSettings& settings,
                                            const v1::TreeStart& start) {
  return std::make_unique<HistogramGrower>(settings, start);
}

}  // namespace parley
