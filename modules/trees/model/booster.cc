#include "modules/trees/model/booster.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/privacy/packed_numbers.h"
#include "modules/trees/model/binned_rows.h"
#include "modules/trees/model/objective.h"
#include "modules/trees/model/steps.h"

namespace parley {
namespace {

// Returns the exponent of the unit in which numbers of that size are summed.
int ExponentFor(double size) {
  return std::max(static_cast<int>(std::ceil(std::log2(size))) - kGradientBits,
                  -kMaxTreeExponent);
}

// Within these limits, a weight that matters beside the default lambda is many
// units, and no gain overflows.
constexpr double kLeastTotalWeight = 1e-6;
constexpr double kMostTotalWeight = 1e12;
// Weights are summed as finely as if at least so many rows shared their total.
constexpr double kLeastWeightShares = 1 << 20;

std::vector<double> SummedWeights(const Tally& sum) {
  std::vector<double> weights;
  for (const ExactSum& weight : sum.Reals(kTreeWeightsEntry)) {
    weights.push_back(weight.ToDouble());
  }
  return weights;
}

absl::Status TooManyBins() {
  return absl::InvalidArgumentError(absl::StrCat(
      "the features need more than ", kMaxTreeWords / 2,
      " bins in all; lower model.trees.bins, or use fewer columns"));
}

}  // namespace

Booster::Booster(TreeSettings settings) : settings_(std::move(settings)) {
  state_.mutable_gains()->Resize(settings_.features, 0);
  state_.mutable_splits()->Resize(settings_.features, 0);
}

bool Booster::Restore(const std::string& saved) {
  v1::TreesState state;
  if (!state.ParseFromString(saved) ||
      state.gains_size() != settings_.features ||
      state.splits_size() != settings_.features ||
      state.steps_size() > settings_.max_rounds + 1 ||
      (state.steps_size() > 0 &&
       !ParseTreeStart(state.steps(0), settings_, start_))) {
    return false;
  }
  state_ = std::move(state);
  for (const std::string& step : state_.steps()) {
    digest_ = DigestAfterStep(digest_, step);
  }
  return true;
}

int64_t Booster::rounds() const { return std::max(state_.steps_size() - 1, 0); }

int64_t Booster::RootWords() const {
  return int64_t{2} * FirstSlots(start_).back() * settings_.outputs();
}

void Booster::AddStep(std::string step) {
  digest_ = DigestAfterStep(digest_, step);
  state_.add_steps(std::move(step));
}

std::string Booster::HistoryFrom(int64_t first) const {
  v1::TreeHistory history;
  history.set_first(first);
  history.mutable_steps()->Assign(state_.steps().begin() + first,
                                  state_.steps().end());
  return history.SerializeAsString();
}

void Booster::Restart() {
  sums_taken_ = 0;
  grower_.reset();
  if (rounds() > 0) {
    StartGrowing();
  } else {
    // The bins come from the same rows as the first trees.
    state_.clear_steps();
    digest_.clear();
    start_.Clear();
    settings_.privacy ? StartPrivately() : (void)edges_.emplace(settings_);
  }
  Ask();
}

void Booster::StartGrowing() {
  edges_.reset();
  if (steps() == 0) AddStep(start_.SerializeAsString());
  grower_ = settings_.privacy ? MakeRandomGrower(settings_, start_, rounds())
                              : MakeHistogramGrower(settings_, start_);
}

void Booster::Ask() {
  v1::TreeQuestion question;
  question.set_digest(digest_);
  words_ = 0;
  if (edges_) {
    *question.mutable_ranges() = edges_->question();
    words_ = edges_->counts();
  } else if (grower_) {
    words_ = grower_->Ask(*question.mutable_round());
  }
  if (done()) question.clear_sums();
  question_ = question.SerializeAsString();
}

void Booster::SetClassWeights(absl::Span<const int64_t> class_rows) {
  const double rows =
      std::accumulate(class_rows.begin(), class_rows.end(), 0.0);
  const auto present = static_cast<double>(
      std::ranges::count_if(class_rows, [](int64_t n) { return n > 0; }));
  for (int k = 0; k < settings_.classes; ++k) {
    double weight =
        settings_.class_weights.empty() ? 1 : settings_.class_weights[k];
    if (settings_.balanced && class_rows[k] > 0) {
      weight = rows / (present * static_cast<double>(class_rows[k]));
    }
    start_.add_class_weights(static_cast<float>(weight));
  }
}

void Booster::StartPrivately() {
  for (const auto& [low, high] : settings_.privacy->ranges) {
    auto& edges = *start_.add_features()->mutable_edges();
    for (int bin = 1; bin < settings_.bins; ++bin) {
      edges.Add(SaturateToFloat(
          std::lerp(low, high, static_cast<double>(bin) / settings_.bins)));
    }
  }
  start_.mutable_base()->Resize(
      settings_.outputs(), SaturateToFloat(settings_.privacy->target_mean));
  SetClassWeights(std::vector<int64_t>(settings_.classes));
  StartGrowing();
}

absl::Status Booster::TakeTargets(const Tally& sum) {
  const std::vector<int64_t> rows = sum.Counts(kTreeRowsEntry);
  const std::vector<ExactSum> targets = sum.Reals(kTreeTargetsEntry);
  std::vector<double> weights =
      settings_.weighted ? SummedWeights(sum)
                         : std::vector<double>(rows.begin(), rows.end());
  const absl::Status invalid =
      absl::InvalidArgumentError("the sums of the sites' targets are invalid");
  if (std::ssize(rows) != std::max(settings_.classes, 1) ||
      std::ranges::min(rows) < 0 || std::ranges::max(rows) == 0 ||
      weights.size() != rows.size() || std::ranges::min(weights) < 0) {
    return invalid;
  }
  binned_rows_ = std::llround(std::min<double>(
      std::accumulate(rows.begin(), rows.end(), 0.0), kMaxTreeRows));
  const double total = std::accumulate(weights.begin(), weights.end(), 0.0);
  double share = 1;  // The weight that has kGradientBits bits.
  if (settings_.weighted) {
    if (!(total >= kLeastTotalWeight && total <= kMostTotalWeight)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "model.trees.weights must add up to between ", kLeastTotalWeight,
          " and ", kMostTotalWeight,
          "; multiply them by a constant so that their mean is about 1"));
    }
    start_.set_mean_weight(total /
                           std::accumulate(rows.begin(), rows.end(), 0.0));
    share = std::min(start_.mean_weight(), total / kLeastWeightShares);
  }
  if (settings_.classes > 0) {
    SetClassWeights(rows);
    for (int k = 0; k < settings_.classes; ++k) {
      weights[k] *= start_.class_weights(k);
    }
    for (const float margin : BaseMargins(weights)) start_.add_base(margin);
    const int exponent =
        ExponentFor(share * std::ranges::max(start_.class_weights()));
    start_.set_gradient_exponent(exponent);
    start_.set_hessian_exponent(exponent);
    return absl::OkStatus();
  }
  if (targets.size() != 2) return invalid;
  const double mean = targets[0].ToDouble() / total;
  const double square = targets[1].ToDouble() / total;
  if (!(std::abs(mean) < 1e37 &&
        square <
            1e74 / (settings_.weighted ? std::max(total * total, 1.0) : 1))) {
    return absl::InvalidArgumentError(
        "the targets are too large for float32; divide them by a constant");
  }
  start_.add_base(static_cast<float>(mean));
  // The residuals are at least as large as the rounding of that mean.
  start_.set_gradient_exponent(ExponentFor(
      share *
      std::sqrt(std::max({square - mean * mean, 0x1p-46 * square, 0x1p-250}))));
  start_.set_hessian_exponent(ExponentFor(share));
  return absl::OkStatus();
}

absl::Status Booster::CheckAnswer(const v1::Tally& answer) const {
  const auto is_sums = [this](const v1::Tally::Entry& entry) {
    return entry.name() == kSumsEntry && entry.width() == 1 &&
           std::cmp_equal(WordsIn(entry), words_);
  };
  if (std::ranges::any_of(answer.entries(), is_sums)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "protocol error (a bug or a Parley version mismatch): the response lacks "
      "the sums that model.trees has asked for");
}

absl::Status Booster::CheckRange(double rows, double loss,
                                 const Tally& sum) const {
  if (rows > kMaxTreeRows) {
    return absl::OutOfRangeError(
        absl::StrCat("model.trees takes at most ", kMaxTreeRows,
                     " rows, but the sites have ", rows));
  }
  if (steps() == 0) return absl::OkStatus();
  double weight = rows;
  double squares = 2 * loss * rows;
  if (settings_.weighted) {
    const std::vector<double> total = SummedWeights(sum);
    const double heaviest =
        settings_.classes > 0 ? std::ranges::max(start_.class_weights()) : 1;
    if (total.size() != 1 ||
        !(total[0] * heaviest < std::exp2(start_.hessian_exponent() + 62))) {
      return absl::OutOfRangeError(
          "the weighted sums could overflow, because model.trees.weights add "
          "up to far more than in round 1; check their unit, or start a new "
          "run with all sites");
    }
    weight = total[0];
    squares *= start_.mean_weight();
  }
  // Of residuals r, Σw|r| is at most √(Σw·Σwr²).
  if (settings_.classes > 0 || std::sqrt(weight * squares) <
                                   std::exp2(start_.gradient_exponent() + 62)) {
    return absl::OkStatus();
  }
  return absl::OutOfRangeError(
      "the sums of the residuals could overflow, because a site's targets are "
      "far larger than those of round 1; check their unit, or start a new run "
      "with all sites");
}

uint32_t Booster::SumBytes(double rows, double loss, const Tally& sum) const {
  // A sum that comes with an evaluation has no training loss.
  if (!grower_ || settings_.privacy || (settings_.classes == 0 && loss <= 0)) {
    return 8;
  }
  // A row's Hessian, and a classifier's gradient, is at most its weight.
  double weight = rows;
  double squares = 2 * loss * rows;
  if (settings_.weighted) {
    weight = SummedWeights(sum).at(0);
    squares *= start_.mean_weight();
  } else if (state_.slot_rows() > 0 && settings_.features > 1 &&
             rows == static_cast<double>(rounds() > 0 ? state_.rows()
                                                      : binned_rows_)) {
    weight = static_cast<double>(state_.slot_rows());
  }
  if (settings_.classes > 0) weight *= std::ranges::max(start_.class_weights());
  const double gradient =
      settings_.classes > 0 ? weight : std::sqrt(weight * squares);
  // This leaves room for rounding, and for each row's least Hessian.
  const double largest =
      1.001 * std::max(std::ldexp(gradient, -start_.gradient_exponent()),
                       std::ldexp(weight, -start_.hessian_exponent())) +
      rows;
  uint32_t bytes = 1;
  while (bytes < 8 && !(largest < std::exp2(8 * bytes - 1))) ++bytes;
  return bytes;
}

absl::Status Booster::CheckTotals(const Tally& sum) const {
  const std::vector<int32_t> firsts = FirstSlots(start_);
  const std::vector<uint64_t>& words = sum.entries().at(kSumsEntry).words;
  for (auto word = words.begin(); word != words.end();) {
    std::pair<uint64_t, uint64_t> previous;
    for (int f = 0; f < settings_.features; ++f) {
      std::pair<uint64_t, uint64_t> total;
      for (int slot = firsts[f]; slot < firsts[f + 1]; ++slot) {
        total.first += *word++;
        total.second += *word++;
      }
      if (std::exchange(previous, total) != total && f > 0) {
        return absl::InvalidArgumentError(
            "the sites' histograms contradict each other; if a site's rows "
            "have changed during the run, restore them or start a new run");
      }
    }
  }
  return absl::OkStatus();
}

absl::Status Booster::Take(const Tally& sum, double noise) {
  if (edges_) {
    if (sums_taken_ == 0) PARLEY_RETURN_IF_ERROR(TakeTargets(sum));
    PARLEY_RETURN_IF_ERROR(edges_->Take(sum.Counts(kSumsEntry)));
    if (edges_->counts() > kMaxTreeWords) return TooManyBins();
    if (edges_->counts() == 0) {
      for (int f = 0; f < settings_.features; ++f) {
        const std::vector<float> edges = edges_->EdgesOf(f);
        start_.add_features()->mutable_edges()->Add(edges.begin(), edges.end());
      }
      if (FirstSlots(start_).back() > kMaxTreeWords / 2) return TooManyBins();
      state_.set_slot_rows(edges_->MostRowsInSlot(binned_rows_));
      StartGrowing();
    }
  } else {
    grower_->Take(sum.entries().at(kSumsEntry).words, noise);
  }
  ++sums_taken_;
  Ask();
  return absl::OkStatus();
}

Booster::Change Booster::Finish(absl::Span<const std::string> sites,
                                int64_t rows) {
  Change change = {Forest::OffsetOf(settings_, rounds()), {}};
  if (rounds() == 0) {
    change = {0, {kForestFormat}};
    for (const float margin : start_.base()) change.values.push_back(margin);
  }
  v1::TreeRound round;
  for (const GrownTree& tree : grower_->trees()) {
    v1::TreeOutline& outline = *round.add_trees() = tree.outline;
    for (int i = 0; i < settings_.nodes(); ++i) {
      const TreeNode& node = tree.nodes[i];
      change.values.insert(
          change.values.end(),
          {node.kind, node.feature, node.value, node.gain, node.cover});
      if (node.kind == TreeNode::kLeaf) {
        outline.add_nodes(i);
        outline.add_values(node.value);
      } else if (node.kind != TreeNode::kAbsent) {
        (*state_.mutable_gains())[static_cast<int>(node.feature)] += node.gain;
        ++(*state_.mutable_splits())[static_cast<int>(node.feature)];
      }
    }
  }
  AddStep(round.SerializeAsString());
  for (const std::string& site : sites) ++(*state_.mutable_site_rounds())[site];
  if (rounds() > 1 && rows != state_.rows()) state_.clear_slot_rows();
  state_.set_rows(rows);
  grower_.reset();
  Ask();
  return change;
}

}  // namespace parley
