#include "common/report/divergence_watch.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/map_lookup.h"
#include "common/measures/personal_measures.h"
#include "common/model/shared_loss.h"

namespace parley {
namespace {

constexpr char kTrainingLoss[] = "training loss";
constexpr int kStretch = 10;  // The values over which a loss shows its level.

// A loss diverges if `length` values in a row exceed `factor` times its level.
struct Rise {
  int length;
  double factor;
};
constexpr Rise kRises[] = {{kStretch, 2}, {3, 5}, {1, 100}};

// A short run has no level yet. Its training loss diverges if it has risen in
// each of so many rounds, by this factor in all, to above its first value.
constexpr Rise kSteadyRise = {5, 4};
// This factor is enough if the loss ends at over twice its first value.
constexpr double kSlowRise = 1.2;

// A first loss may be huge, as that of a target with a large mean is. So a loss
// also diverges if it has risen ever faster for a whole stretch, by this factor
// above its level, and by a share of the first loss that is no rounding error.
constexpr double kRunawayRise = 1.5;
constexpr double kRunawayShare = 0.02;

bool RisesEverFaster(const std::deque<double>& values) {
  std::vector<double> steps(values.size());
  std::adjacent_difference(values.begin(), values.end(), steps.begin());
  return std::ssize(values) == kStretch && steps[1] > 0 &&
         std::is_sorted(steps.begin() + 1, steps.end());
}

// Training has made the model worse if so many losses exceed the first one by
// this factor.
constexpr Rise kWorsening = {3, 1.1};

// A step size at the edge of stability makes the loss explode and fall back
// again and again. It explodes if it exceeds this multiple of its first value.
constexpr double kExplosion = 10;
// It jumps if it exceeds these multiples of its first and its lowest value.
constexpr double kJumpOverFirst = 1.25;
constexpr double kJumpOverLowest = 5;

// Changes below this share of the first loss do not matter.
constexpr double kNegligibleShare = 1e-3;

// Peers drift apart if their squared distance has doubled in each of the last
// three blocks of rounds. Healthy peers on a slowly mixing graph move apart at
// most at a constant speed, which multiplies it by 16/9 in the last of them.
constexpr int kBlockRounds = 4;
constexpr int kBlocks = 4;

std::string DivergenceAdvice(const v1::RunConfig& config) {
  const v1::Gossip& gossip = config.gossip();
  const char* other = "";
  if (config.has_faults()) return ". The run has faulty clients (faults)";
  if (gossip.has_d_sgd() &&
      gossip.d_sgd().order() != v1::DSgd::ADAPT_THEN_COMBINE) {
    other = ", or gossip { d_sgd { order: ADAPT_THEN_COMBINE } }";
  } else if (gossip.has_outer()) {
    other = ", or a lower gossip.outer.step_size or momentum";
  } else if (gossip.has_choco()) {
    other = ", or a lower gossip.choco.consensus_step";
  } else if (config.aggregation().has_fed_buff()) {
    other = ", or a higher aggregation.fed_buff.staleness_power";
  }
  return absl::StrCat(". Try a smaller step size", other);
}

void KeepLatest(double value, size_t most, std::deque<double>& values) {
  values.push_back(std::isnan(value) ? std::numeric_limits<double>::infinity()
                                     : value);
  if (values.size() > most) values.pop_front();
}

}  // namespace

DivergenceWatch::DivergenceWatch(const v1::RunConfig& config)
    // After an exact average, the peers' distance is only a rounding error.
    : gossips_(config.has_gossip() && (!config.gossip().has_exact_average() ||
                                       config.gossip().has_outer())),
      // A network's loss may jump and recover, as may that of a few batches.
      is_steady_(config.model().has_linear_regression() &&
                 !config.local().sgd().has_steps()),
      corrects_drift_(config.correct_drift()),
      advice_(DivergenceAdvice(config)) {}

std::optional<std::string> DivergenceWatch::Add(const RoundReport& report) {
  // A further client's data may have a higher loss than the others'.
  if (report.clients > most_clients_) {
    most_clients_ = report.clients;
    if (!Verdict()) losses_.clear();
  }
  std::optional<double> training = report.train_loss;
  // Until the correction takes hold, each site fits its own rows far better
  // than a shared model can. The start's loss is then the one that must not be
  // passed.
  if (corrects_drift_ && training && !losses_.contains(kTrainingLoss)) {
    training = std::max(
        *training, FindValue(report.metrics, kFirstLoss).value_or(*training));
  }
  AddLoss(kTrainingLoss, training, report.round);
  AddLoss("test loss", report.test_set.loss, report.round);
  AddLoss("peers' test loss", report.peers.loss, report.round);
  if (!report.epsilon) {  // Otherwise the clients' evaluations are noised.
    AddLoss("held-out loss", report.held_out.loss, report.round);
    AddLoss("personal models' loss",
            FindValue(report.held_out.measures, kPersonalLoss), report.round);
  }
  // A peer without a coordinator knows only its neighbours.
  std::optional<double> distance =
      FindValue(report.metrics, kConsensusDistance);
  if (!distance) distance = FindValue(report.metrics, kNeighbourDistance);
  if (distance && gossips_) {
    KeepLatest(*distance, size_t{kBlocks} * kBlockRounds, distances_);
    drifting_rounds_ = PeersDriftApart() ? drifting_rounds_ + 1 : 0;
  }
  if (warned_) return std::nullopt;
  const std::optional<std::string> found = Find(kStretch);
  if (!found) return std::nullopt;
  warned_ = true;
  return absl::StrCat("round ", report.round,
                      ": training seems to diverge: ", *found, advice_);
}

std::optional<std::string> DivergenceWatch::Verdict() const {
  const std::optional<std::string> found = Find(1);
  if (!found) return std::nullopt;
  return absl::StrCat("training was diverging in the last rounds: ", *found,
                      advice_);
}

bool DivergenceWatch::HasDiverged() const {
  // Overfitting raises the evaluations' losses too, so those must rise much
  // further.
  const bool has_training = losses_.contains(kTrainingLoss);
  const auto is_worse = [has_training](const auto& named) {
    const auto& [name, loss] = named;
    const double slack = has_training && name != kTrainingLoss ? 100 : 1;
    return loss.latest.back() > loss.first + slack * std::abs(loss.first);
  };
  return RisesSteadily() ||
         (Find(1).has_value() && std::ranges::any_of(losses_, is_worse));
}

bool DivergenceWatch::RisesSteadily() const {
  const auto training = losses_.find(kTrainingLoss);
  if (training == losses_.end()) return false;
  const Loss& loss = training->second;
  if (loss.negative || std::ssize(loss.latest) <= kSteadyRise.length)
    return false;
  const auto start = loss.latest.end() - kSteadyRise.length - 1;
  const double last = loss.latest.back();
  if (RisesEverFaster(loss.latest) &&
      last > kRunawayRise * loss.level + kRunawayShare * loss.first)
    return true;
  const bool is_fast = last > std::max(loss.first, kSteadyRise.factor * *start);
  const bool is_high = last > std::max(2 * loss.first, kSlowRise * *start);
  return std::is_sorted(start, loss.latest.end()) && (is_fast || is_high);
}

bool DivergenceWatch::HasDoubled() const {
  return std::ranges::any_of(losses_, [](const auto& named) {
    const Loss& loss = named.second;
    return loss.latest.back() > loss.first + std::abs(loss.first);
  });
}

bool DivergenceWatch::HasTripledAtOnce() const {
  const auto training = losses_.find(kTrainingLoss);
  if (training == losses_.end()) return false;
  const Loss& loss = training->second;
  return !loss.negative && loss.latest.size() <= 3 &&
         loss.latest.back() > 3 * loss.first;
}

bool DivergenceWatch::IsUnstable() const {
  const auto training = losses_.find(kTrainingLoss);
  if (training == losses_.end()) return false;
  const Loss& loss = training->second;
  if (is_steady_ && loss.jump_lasts > 0) return true;
  // Until ten rounds have passed since the lowest value, it counts as
  // recovered.
  return !loss.negative && loss.before_explosion &&
         *std::ranges::min_element(loss.latest) > 2 * *loss.before_explosion;
}

bool DivergenceWatch::HasWorsened() const {
  const auto training = losses_.find(kTrainingLoss);
  if (training == losses_.end()) return false;
  const Loss& loss = training->second;
  // A very short run has fewer values, and its first one does not count.
  const auto count =
      std::min<ptrdiff_t>(kWorsening.length, std::ssize(loss.latest) - 1);
  if (loss.negative || count == 0) return false;
  return *std::min_element(loss.latest.end() - count, loss.latest.end()) >
         kWorsening.factor * loss.first;
}

void DivergenceWatch::AddLoss(const std::string& name,
                              std::optional<double> value, int64_t round) {
  if (!value) return;
  if (!losses_.contains(name)) {
    if (*value == 0 || !std::isfinite(*value)) return;
    losses_[name] = {.first = *value,
                     .level = *value,
                     .level_round = round,
                     .latest = {},
                     .lowest = *value};
  }
  Loss& loss = losses_[name];
  loss.negative = loss.negative || *value < 0;
  KeepLatest(*value, kStretch, loss.latest);
  if (*value > kExplosion * loss.first) {
    loss.before_explosion =
        std::max(loss.lowest, kNegligibleShare * loss.first);
  }
  const bool jumps = *value > std::max(kJumpOverFirst * loss.first,
                                       kJumpOverLowest * loss.lowest);
  loss.jump_lasts = jumps ? kStretch : std::max(loss.jump_lasts - 1, 0);
  loss.lowest = std::min(loss.lowest, *value);
  const double highest = *std::ranges::max_element(loss.latest);
  if (highest >= loss.level) return;
  loss.level = highest;
  loss.level_round = round;
}

bool DivergenceWatch::PeersDriftApart() const {
  if (distances_.size() < size_t{kBlocks} * kBlockRounds) return false;
  double before = 0;
  for (auto block = distances_.begin(); block != distances_.end();
       block += kBlockRounds) {
    const double highest = *std::max_element(block, block + kBlockRounds);
    if (highest <= 2 * before) return false;
    before = highest;
  }
  // The gradients of a network that leaves a plateau grow in the same way.
  const auto training = losses_.find(kTrainingLoss);
  if (training == losses_.end()) return true;
  const std::deque<double>& loss = training->second.latest;
  const auto middle = loss.begin() + std::ssize(loss) / 2;
  return std::accumulate(middle, loss.end(), 0.0) >
         std::accumulate(loss.begin(), middle, 0.0);
}

std::optional<std::string> DivergenceWatch::Find(int least_length) const {
  std::string found;
  // Overfitting raises the evaluations' losses too, but more slowly.
  const double evaluation_slack = losses_.contains(kTrainingLoss) ? 10 : 3;
  for (const auto& [name, loss] : losses_) {
    const double slack = name == kTrainingLoss ? 1 : evaluation_slack;
    // A loss that can be negative has no natural zero.
    const double unit =
        loss.negative ? std::max(std::abs(loss.first), loss.first - loss.level)
                      : std::max(loss.level, kNegligibleShare * loss.first);
    const auto holds = [&, &loss = loss](const Rise& rise) {
      return rise.length >= least_length &&
             rise.length <= std::ssize(loss.latest) &&
             *std::min_element(loss.latest.end() - rise.length,
                               loss.latest.end()) >
                 loss.level + (slack * rise.factor - 1) * unit;
    };
    if (std::ranges::none_of(kRises, holds)) continue;
    found =
        absl::StrFormat("the %s has risen from %.4g in round %d to %.4g", name,
                        loss.level, loss.level_round, loss.latest.back());
    if (name == kTrainingLoss) break;
  }
  if (found.empty() && least_length <= kSteadyRise.length && RisesSteadily()) {
    found = absl::StrFormat(
        "the training loss has risen in each of the last %d rounds, to %.4g",
        kSteadyRise.length, losses_.at(kTrainingLoss).latest.back());
  }
  if (drifting_rounds_ >= least_length) {
    absl::StrAppendFormat(
        &found,
        "%sthe peers are drifting apart (their squared distance has grown from "
        "%.3g to %.3g in %d rounds)",
        found.empty() ? "" : ", and ", distances_.front(), distances_.back(),
        distances_.size() - 1);
  }
  return found.empty() ? std::nullopt : std::optional(found);
}

}  // namespace parley
