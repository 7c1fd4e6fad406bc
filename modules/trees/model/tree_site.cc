#include "modules/trees/model/tree_site.h"

#include <algorithm>
#include <cmath>
#include <unordered_map>
#include <utility>

#include "common/base/status_macros.h"
#include "common/privacy/packed_numbers.h"
#include "modules/trees/model/dense_rows.h"
#include "modules/trees/model/grower.h"
#include "modules/trees/model/objective.h"
#include "modules/trees/model/steps.h"

namespace parley {
namespace {

// Rounds towards 0. Booster::CheckRange reports numbers that do not fit.
uint64_t Truncated(double x) {
  return std::abs(x) < 0x1p62 ? static_cast<uint64_t>(static_cast<int64_t>(x))
                              : 0;
}

Tally TallyOfSums(std::vector<uint64_t> words) {
  Tally tally;
  tally.entries()[kSumsEntry].words = std::move(words);
  return tally;
}

}  // namespace

TreeSite::TreeSite(TreeSettings settings, Dataset<float> train,
                   Dataset<float> held_out, bool measures)
    : settings_(std::move(settings)),
      measures_(measures),
      train_{settings_.evaluates_only ? Dataset<float>() : std::move(train)},
      held_out_{settings_.privacy ? Dataset<float>() : std::move(held_out)} {
  std::unordered_map<uint64_t, double> rows;
  for (const uint64_t person : train_.data.units()) ++rows[person];
  for (const uint64_t person : train_.data.units()) {
    shares_.push_back(1 / rows[person]);
  }
  if (!settings_.weighted) return;
  ForEachDenseRow(train_.data.All(), [this](int64_t, const float* values) {
    total_weight_.Add(weights_.emplace_back(values[settings_.features]));
  });
}

absl::Status TreeSite::Follow(const v1::TreeHistory& history,
                              const std::string& digest) {
  if (digest == digests_.back()) return absl::OkStatus();
  const int64_t first = history.first();
  std::vector<std::string> wanted = digests_;
  if (first >= 0 && first < std::ssize(wanted)) {
    wanted.resize(first + 1);
    for (const std::string& step : history.steps()) {
      wanted.push_back(DigestAfterStep(wanted.back(), step));
    }
  }
  // A resumed coordinator may have gone back to an earlier round.
  const bool continues =
      std::ranges::mismatch(digests_, wanted).in1 == digests_.end();
  if (wanted.back() != digest || (!continues && first != 0)) {
    return absl::NotFoundError("this client does not have the earlier trees");
  }
  if (!continues) digests_.resize(1);
  while (digests_.size() < wanted.size()) {
    loss_.reset();
    const int64_t step = std::ssize(digests_) - 1;
    if (!Apply(history.steps(static_cast<int>(step - first)))) {
      digests_.resize(1);
      return absl::InvalidArgumentError("its trees or bins are invalid");
    }
    digests_.push_back(wanted[step + 1]);
  }
  return absl::OkStatus();
}

bool TreeSite::Divide(const v1::TreeRound& round, Rows& rows) const {
  bool valid = round.trees_size() == settings_.outputs();
  for (int output = 0; valid && output < round.trees_size(); ++output) {
    const v1::TreeOutline& tree = round.trees(output);
    RowPartition& partition = rows.partitions[output];
    valid = partition.Follow(*rows.binned, tree, settings_.depth) &&
            std::ranges::all_of(tree.nodes(), [&partition](int node) {
              return partition.IsLeaf(node);
            });
  }
  return valid;
}

bool TreeSite::Apply(const std::string& step) {
  const size_t outputs = settings_.outputs();
  if (digests_.size() == 1) {
    if (!ParseTreeStart(step, settings_, start_)) return false;
    sorted_.reset();
    for (Rows* const rows : {&train_, &held_out_}) {
      rows->binned.emplace(rows->data.All(), start_);
      rows->partitions = std::vector<RowPartition>(outputs);
      rows->margins.resize(rows->data.rows() * outputs);
      for (size_t i = 0; i < rows->margins.size(); ++i) {
        rows->margins[i] = start_.base(static_cast<int>(i % outputs));
      }
    }
    return true;
  }
  v1::TreeRound round;
  if (!round.ParseFromString(step)) return false;
  for (Rows* const rows : {&train_, &held_out_}) {
    if (!Divide(round, *rows)) return false;
    for (int output = 0; output < round.trees_size(); ++output) {
      const v1::TreeOutline& tree = round.trees(output);
      if (tree.values_size() != tree.nodes_size()) return false;
      for (int i = 0; i < tree.nodes_size(); ++i) {
        const float value = tree.values(i);
        for (const uint32_t row :
             rows->partitions[output].RowsOf(tree.nodes(i))) {
          rows->margins[row * outputs + output] += value;
        }
      }
    }
  }
  return true;
}

absl::StatusOr<Tally> TreeSite::Sum(const v1::TreeQuestion& question,
                                    v1::Tally* packed) {
  const bool has_bins = digests_.size() > 1;
  if (settings_.evaluates_only) {
    return absl::InvalidArgumentError("this client only evaluates");
  }
  if (question.has_ranges() && !has_bins && !settings_.privacy) {
    return CountRanges(question.ranges());
  }
  if (!has_bins || !Divide(question.round(), train_)) {
    return absl::InvalidArgumentError(
        "it asks for other sums than the run has");
  }
  return settings_.privacy ? SumLeaves()
                           : SumHistograms(question.round(), packed);
}

absl::StatusOr<Tally> TreeSite::CountRanges(
    const v1::TreeQuestion::Ranges& ranges) {
  loss_.reset();
  if (!sorted_) sorted_.emplace(train_.data.All(), settings_.weighted ? 1 : 0);
  PARLEY_ASSIGN_OR_RETURN(const std::vector<int64_t> counts,
                          sorted_->Count(ranges));
  Tally tally;
  tally.SetCounts(kSumsEntry, counts);
  if (!ranges.targets()) return tally;
  std::vector<int64_t> rows(std::max(settings_.classes, 1));
  std::vector<ExactSum> sums(settings_.classes == 0 ? 2 : 0);
  std::vector<ExactSum> weights(rows.size());
  const absl::Span<const float> targets = train_.data.targets();
  for (size_t row = 0; row < targets.size(); ++row) {
    const double y = targets[row];
    const double w = weights_.empty() ? 1 : weights_[row];
    const size_t label = sums.empty() ? static_cast<size_t>(y) : 0;
    ++rows[label];
    weights[label].Add(w);
    if (sums.empty()) continue;
    sums[0].Add(w * y);
    sums[1].Add(w * y * y);
  }
  if (settings_.weighted) tally.SetReals(kTreeWeightsEntry, weights);
  tally.SetCounts(kTreeRowsEntry, rows);
  if (!sums.empty()) tally.SetReals(kTreeTargetsEntry, sums);
  return tally;
}

void TreeSite::ComputePairs() {
  const size_t count = rows();
  pairs_.resize(train_.margins.size());
  const double to_gradient = std::exp2(-start_.gradient_exponent());
  const double to_hessian = std::exp2(-start_.hessian_exponent());
  GradientPair* const pairs = pairs_.data();
  const auto store = [=](size_t row, absl::Span<const MarginDerivatives> all) {
    for (size_t output = 0; output < all.size(); ++output) {
      // A Hessian of at least 1 tells a slot with rows from an empty one.
      pairs[output * count + row] = GradientPair{
          Truncated(all[output].gradient * to_gradient),
          std::max<uint64_t>(Truncated(all[output].hessian * to_hessian), 1)};
    }
  };
  const double total =
      ForEachDerivative(settings_, train_.margins, train_.data.targets(),
                        start_.class_weights(), weights_, store) /
      (settings_.weighted ? start_.mean_weight() : 1);
  constexpr double kMaxLoss = 1e100;  // A metric must be finite.
  loss_ = total < kMaxLoss ? total / static_cast<double>(count) : kMaxLoss;
}

absl::StatusOr<Tally> TreeSite::SumHistograms(const v1::TreeRound& round,
                                              v1::Tally* packed) {
  const int64_t size = int64_t{2} * train_.binned->slots();
  int64_t nodes = 0;
  for (const v1::TreeOutline& tree : round.trees()) nodes += tree.nodes_size();
  if (nodes > kMaxTreeWords / size) {
    return absl::InvalidArgumentError("it asks for too many histograms");
  }
  if (!loss_) ComputePairs();
  const auto add = [this](int output, int node, uint64_t* histogram) {
    train_.binned->AddToHistogram(train_.partitions[output].RowsOf(node),
                                  pairs_.data() + output * rows(), histogram);
  };
  Tally tally;
  if (packed == nullptr) {
    std::vector<uint64_t> words;
    words.reserve(nodes * size);
    for (int output = 0; output < round.trees_size(); ++output) {
      for (const int node : round.trees(output).nodes()) {
        words.resize(words.size() + size);
        add(output, node, &words[words.size() - size]);
      }
    }
    tally = TallyOfSums(std::move(words));
  } else {  // Each histogram is packed while it is in the cache.
    v1::Tally::Entry& entry = *packed->add_entries();
    entry.set_name(kSumsEntry);
    entry.mutable_packed()->reserve((nodes * size + kPackedBlock) *
                                    sizeof(uint64_t));
    std::vector<uint64_t>& words = zeros_;
    words.resize(size + kPackedBlock);
    size_t rest = 0;  // The words that do not fill a block yet.
    for (int output = 0; output < round.trees_size(); ++output) {
      for (const int node : round.trees(output).nodes()) {
        add(output, node, &words[rest]);
        const size_t whole = (rest + size) / kPackedBlock * kPackedBlock;
        rest += size - whole;
        if (whole == 0) continue;
        PackNonZeroAndClear({words.data(), whole}, entry);
        std::swap_ranges(words.data(), words.data() + rest, &words[whole]);
      }
    }
    PackNonZeroAndClear({words.data(), rest}, entry);
  }
  if (settings_.weighted) tally.SetReals(kTreeWeightsEntry, {total_weight_});
  return tally;
}

absl::StatusOr<Tally> TreeSite::SumLeaves() {
  const size_t count = rows();
  pairs_.resize(train_.margins.size());
  const PrivateScales scales = PrivateScalesOf(settings_, start_);
  const auto store = [&](size_t row, absl::Span<const MarginDerivatives> all) {
    double square = 0;
    for (const auto [gradient, hessian] : all) {
      square += std::pow(gradient / scales.gradient, 2) +
                std::pow(hessian / scales.hessian, 2);
    }
    // One unit is spare for rounding errors, and a row that overflows adds 0.
    const double factor =
        std::isfinite(square)
            ? (kClippedUnits - 1) * (shares_.empty() ? 1 : shares_[row]) /
                  std::max(std::sqrt(square), settings_.privacy->clip_norm)
            : 0;
    for (size_t output = 0; output < all.size(); ++output) {
      pairs_[output * count + row] = GradientPair{
          Truncated(factor * all[output].gradient / scales.gradient),
          Truncated(factor * all[output].hessian / scales.hessian)};
    }
  };
  ForEachDerivative(settings_, train_.margins, train_.data.targets(),
                    start_.class_weights(), weights_, store);
  // A row is in one leaf of each tree, whatever the question lists.
  std::vector<uint64_t> words;
  for (int output = 0; output < settings_.outputs(); ++output) {
    const RowPartition& partition = train_.partitions[output];
    for (int leaf = settings_.nodes() / 2; leaf < settings_.nodes(); ++leaf) {
      if (!partition.IsLeaf(leaf)) {
        return absl::InvalidArgumentError("its trees are not complete");
      }
      GradientPair sum = {};
      for (const uint32_t row : partition.RowsOf(leaf)) {
        sum += pairs_[output * count + row];
      }
      words.insert(words.end(), {sum[0], sum[1]});
    }
  }
  return TallyOfSums(std::move(words));
}

EvalSums TreeSite::Evaluate(PredictionSink<float>* sink) const {
  if (digests_.size() == 1 || held_out_.data.rows() == 0) return {};
  return ScoreMargins(settings_, held_out_.margins,
                      held_out_.data.targets().data(), sink);
}

}  // namespace parley
