#include "tests/unit/gossip/round_sums.h"

#include <gtest/gtest.h>

#include <cmath>
#include <functional>

namespace parley {
namespace {

void Scale(double factor, Vector* v) {
  for (double& x : *v) x *= factor;
}

struct WatchedTrainer final : Trainer {
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    on_train(task.round);
    return inner->Train(task, parameters);
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return inner->Evaluate(task, parameters);
  }

  std::unique_ptr<Trainer> inner;
  std::function<void(int64_t round)> on_train;
};

Vector Half(const Vector& v, bool second) {
  const auto begin = v.begin() + (second ? kElements : 0);
  return Vector(begin, begin + kElements);
}

void ExpectNear(const Vector& is, const Vector& should, double error) {
  for (int64_t i = 0; i < kElements; ++i) {
    EXPECT_NEAR(is[i], should[i], error) << i;
  }
}

}  // namespace

RoundSums::RoundSums(AlgorithmOptions algorithm)
    : algorithm_(algorithm),
      tracks_(algorithm_.kind == "gradient_tracking"),
      pairs_(TraitsOf(algorithm_).pairs) {}

void RoundSums::Watch(GossipWorldOptions* options) {
  omegas_.resize(options->schedule->peers());
  options->trainer = [this, make = options->trainer](int peer) {
    auto trainer = std::make_unique<WatchedTrainer>();
    trainer->inner = make(peer).value();
    trainer->on_train = [this, peer](int64_t round) {
      omegas_[peer][round] = world_->node(peer).state().omega();
    };
    return trainer;
  };
  options->on_round = [this](int peer, const GossipRound& round,
                             const PeerState& state) {
    used_ += round.used_edges;
    lost_ += round.lost_edges;
    if (!pairs_) Note(peer, round.round, state);  // they have none in common
  };
}

void RoundSums::Expect(int64_t rounds, const PeerDelta& delta,
                       double tolerance) const {
  const int peers = world_->peers();
  const OuterStepOptions outer = algorithm_.outer.value_or(
      OuterStepOptions{.momentum = algorithm_.momentum});
  Vector x(kElements, 0.0), step(kElements, 0.0);
  for (int i = 0; i < peers; ++i) Add(1, RandomVector(7, i, kElements), &x);
  for (int64_t round = 1; round <= rounds; ++round) {
    Vector deltas(kElements, 0.0);
    for (int i = 0; i < peers; ++i) {
      Add(ShareOfStep(i, round), delta(i, round, {}), &deltas);
    }
    Scale(outer.momentum, &step);
    Add(1, deltas, &step);
    Add(outer.step_size * (outer.nesterov ? outer.momentum : 1), step, &x);
    if (outer.nesterov) Add(outer.step_size, deltas, &x);
    if (pairs_) continue;
    SCOPED_TRACE(round);
    const Sums found = SumsAfter(round);
    EXPECT_NEAR(found.omega, peers, tolerance);
    ExpectNear(found.x, x, tolerance);
    if (tracks_) ExpectNear(found.y, deltas, tolerance);
    if (testing::Test::HasFailure()) return;
  }
  if (pairs_) ExpectNear(SumUp(*world_).x, x, tolerance);
}

int64_t RoundSums::doubts() const {
  int64_t count = 0;
  for (const auto& [round, all] : rounds_) count += all.doubts.size();
  return count;
}

void RoundSums::Note(int peer, int64_t round, const PeerState& state) {
  Round& all = rounds_[round];
  ++all.sums.peers;
  all.sums.omega += state.omega();
  Add(1, ToVector(state.x()), &all.sums.x);
  if (tracks_) {
    Add(1, Half(ToVector(state.sent()), true), &all.sums.y);
    Add(1, Half(ToVector(state.mixed()), true), &all.sums.y);
  }
  for (const auto& [other, kept] : state.doubts()) {
    all.doubts.push_back(
        {peer, other, kept.use, kept.round, ToVector(kept.change), kept.omega});
  }
  const GossipMachine& machine = world_->node(peer).machine();
  for (int other = 0; other < world_->peers(); ++other) {
    if (machine.committed(other) == round) {
      committed_.emplace(peer, other, round);
    }
  }
  if (machine.committed_average() == round) averages_.insert(round);
}

bool RoundSums::Applies(const Doubt& doubt) const {
  const bool committed =
      doubt.other < 0
          ? averages_.contains(doubt.round)
          : committed_.contains({doubt.other, doubt.peer, doubt.round});
  return committed != (doubt.use == v1::FLOW);
}

double RoundSums::Times(double mixings) const {
  if (algorithm_.kind == "choco") return algorithm_.consensus_step;
  if (algorithm_.kind == "d2") return mixings;
  if (const auto& outer = algorithm_.outer) {
    const double terms = mixings + (outer->nesterov ? 1 : 0);
    return outer->step_size * (1 - std::pow(outer->momentum, terms)) /
           (1 - outer->momentum);
  }
  if (algorithm_.kind != "decent_lam") return 1;
  const double momentum = algorithm_.momentum;
  return (1 - std::pow(momentum, mixings)) / (1 - momentum);
}

RoundSums::Sums RoundSums::SumsAfter(int64_t round) const {
  const Round& all = rounds_.at(round);
  EXPECT_EQ(all.sums.peers, world_->peers());
  Sums sums = all.sums;
  for (const Doubt& doubt : all.doubts) {
    if (!Applies(doubt)) continue;
    const double mixings = static_cast<double>(round + 1 - doubt.round);
    sums.omega += doubt.omega;
    Add(Times(mixings), Half(doubt.change, false), &sums.x);
    if (!tracks_) continue;
    Add(mixings - 1, Half(doubt.change, true), &sums.x);
    Add(1, Half(doubt.change, true), &sums.y);
  }
  return sums;
}

}  // namespace parley
