#include "client/gossip/peer_state.h"

#include <gtest/gtest.h>

#include <cmath>
#include <optional>

#include "absl/types/span.h"
#include "client/gossip/number_chunks.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/gossip/gossip_bench.h"

namespace parley::peer_state_test {
namespace {

void Move(ChunkSource& from, ChunkSink& to) {
  while (const auto chunk = from.Next()) {
    const absl::string_view pieces[] = {chunk->data};
    ASSERT_OK(to.Write(chunk->header, pieces));
  }
  ASSERT_OK(to.Finish().status());
}

v1::PeerStep Average(int step) {
  v1::PeerStep result;
  result.set_round(1);
  result.set_use(v1::AVERAGE);
  result.set_step(step);
  return result;
}

// A peer that gives an average up does not know whether the others take it.
TEST(PeerStateTest, WhatIsOnItsWayStaysAsItWasWhenTheAverageEnds) {
  for (const bool plain : {true, false}) {
    for (const bool applied : {false, true}) {
      PeerState state({.kind = "d_sgd"}, ToParameters({1, 2, 3, 4, 5, 6}),
                      /*self=*/1, /*peers=*/3, /*joins=*/false);
      state.Prepare(1, plain);
      const auto numbers =
          std::make_shared<const ParameterVector>(ToParameters({10, 20}));
      NumberSource first(numbers, 0, 2);
      Move(first, *state.Staging({.link = 0, .peer = 0, .step = Average(0)}));
      state.Fold({.peer = 0, .step = Average(0), .weight = 1, .omega = 1});
      const std::shared_ptr<ChunkSource> source = state.Source(2, Average(1));
      state.CloseAverage(applied);
      const auto arrived =
          std::make_shared<ParameterVector>(ToParameters({0, 0}));
      NumberSink sink(arrived);
      Move(*source, sink);
      EXPECT_EQ(ToVector(*arrived), (Vector{11, 22})) << plain << applied;
    }
  }
}

// Several blocks and a remainder.
constexpr int64_t kLength = 2 * kCachedElements + 37;

// Replaces the parameters with unrelated ones, so that x + Δ is rounded.
class ScatteringTrainer final : public Trainer {
 public:
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& y) override {
    if (shares) {
      EXPECT_EQ(y.descriptor() >= 0, task.round > 1);
      EXPECT_OK(y.Share());
    }
    const auto scatter = [&](auto values) {
      for (auto& value : values) value = std::sin(++calls_ + 1e3 * value);
      if (last) values.back() = *last;
    };
    y.dtype() == DType::kFloat32 ? scatter(y.As<float>())
                                 : scatter(y.As<double>());
    return TrainResult();
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return TrainResult();
  }

  bool shares = false;
  std::optional<double> last;

 private:
  int calls_ = 0;
};

// Runs the ring of three peers, in which this one receives its own segments.
void TrainAndSum(int64_t round, Trainer* trainer, PeerState* state) {
  TrainTask task;
  task.round = round;
  ASSERT_OK(state->Train(trainer, task).status());
  state->Prepare(round, /*plain=*/false);
  for (int step = 0; step < 4; ++step) {
    Move(*state->Source(2, Average(step)),
         *state->Staging({.link = 0, .peer = 0, .step = Average(step)}));
    state->Fold({.peer = 0, .step = Average(step), .weight = 1, .omega = 1});
  }
}

// Returns hashes of all vectors after applied, doubtful and final averages.
std::vector<uint64_t> AverageHashes(const AlgorithmOptions& options,
                                    DType dtype, bool shares) {
  PeerState state(options, ParameterVector(dtype, kLength), /*self=*/1,
                  /*peers=*/3, /*joins=*/false);
  ScatteringTrainer trainer;
  trainer.shares = shares;
  std::vector<uint64_t> hashes;
  const auto check = [&] {
    const Comparison x = Compare(1, state.x(), 0, state.x());
    EXPECT_EQ(state.ModelHash(), state.x().Hash());
    EXPECT_NEAR(state.SquaredNorm(), x.squared_distance, 1e-8);
    EXPECT_NEAR(state.balance().sum, x.sum_a, 1e-8);
    EXPECT_NEAR(state.added().sum, x.sum_a, 1e-3);
    hashes.push_back(state.x().Hash());
  };
  for (int round = 1; round <= 5; ++round) {
    TrainAndSum(round, &trainer, &state);
    if (round == 3) state.KeepDoubt({-1, Average(0), 1});
    state.CloseAverage(/*applied=*/round != 3);
    EXPECT_OK(state.Mix());
    check();
    hashes.push_back(state.sent().Hash());
    hashes.push_back(state.mixed().Hash());
    if (round != 4) continue;
    state.Settle(
        {.peer = -1, .step = Average(0), .committed = true, .rounds_late = 2});
    check();
  }
  state.Prepare(6, /*plain=*/true);
  state.CloseAverage(/*applied=*/true);
  check();
  return hashes;
}

TEST(PeerStateTest, FusedAverageHasTheBitsOfSeparatePasses) {
  for (const DType dtype : {DType::kFloat32, DType::kFloat64}) {
    for (const bool shares : {false, true}) {
      EXPECT_EQ(
          AverageHashes({.kind = "exact_average"}, dtype, shares),
          AverageHashes({.kind = "d_sgd", .combine = true}, dtype, shares));
    }
  }
}

TEST(PeerStateTest, ACheckpointKnowsThatTheLastChangeWasDiscarded) {
  struct Tape final : StateVisitor {
    void Bytes(char* data, size_t size) override {
      if (!plays) return (void)bytes.append(data, size);
      bytes.copy(data, size);
      bytes.erase(0, size);
    }
    std::string bytes;
    bool plays = false;
  };
  struct Listener final : Trainer {
    absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                      ParameterVector&) override {
      was_left_out = task.was_left_out;
      return TrainResult{.examples = 1};
    }
    absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                         const ParameterVector&) override {
      return TrainResult();
    }
    bool was_left_out = false;
  };
  AlgorithmOptions options;
  options.corrects_drift = true;
  for (const bool left_out : {false, true}) {
    PeerState before(options, ParameterVector(DType::kFloat32, 2), 0, 3, false);
    PeerState after(options, ParameterVector(DType::kFloat32, 2), 0, 3, false);
    gossip_effect::Weigh weigh = {};
    weigh.left_out = left_out;
    before.Weigh(weigh);
    Tape tape;
    before.Visit(tape);
    tape.plays = true;
    after.Visit(tape);
    Listener trainer;
    ASSERT_OK(after.Train(&trainer, {}));
    EXPECT_EQ(trainer.was_left_out, left_out);
  }
}

TEST(PeerStateTest, FusedAverageDetectsDivergence) {
  const auto make = [] {
    return PeerState({.kind = "exact_average"},
                     ParameterVector(DType::kFloat32, kLength),
                     /*self=*/1, /*peers=*/3, /*joins=*/false);
  };
  ScatteringTrainer trainer;
  for (const double value : {NAN, INFINITY}) {
    trainer.last = value;
    EXPECT_FALSE(make().Train(&trainer, {}).ok());
  }
  // The last segment's total overflows.
  trainer.last = 3e38;
  PeerState state = make();
  ASSERT_OK(state.Train(&trainer, {}).status());
  state.Prepare(1, /*plain=*/false);
  NumberSource own(std::make_shared<ParameterVector>(state.sent().Clone()),
                   2 * kLength / 3, kLength);
  Move(own, *state.Staging({.link = 0, .peer = 0, .step = Average(0)}));
  for (const int step : {0, 1}) {
    state.Fold({.peer = 0, .step = Average(step), .weight = 1, .omega = 1});
  }
  state.CloseAverage(/*applied=*/true);
  EXPECT_FALSE(state.Mix().ok());
}

// Flows with whoever stays are counted on; with the others they are not lost.
TEST(PeerStateTest, FlowsOutlastTheEpoch) {
  PeerState state({.kind = "push_sum"}, ToParameters({1, 3}), /*self=*/0,
                  /*peers=*/4, /*joins=*/false);
  state.Prepare(1, /*plain=*/true);
  state.Give(1, 0.5);
  state.Give(2, 0.25);
  state.Give(3, 0.125);
  ASSERT_OK(state.Mix());
  // 1 is gone, and 3 another process.
  state.ChangeEpoch({.round = 2,
                     .self = 1,
                     .index = {1, -1, 0, 2},
                     .addresses = {"c", "a", "d"},
                     .begins_anew = {false, false, true}});
  ASSERT_EQ(state.flows().size(), 1);
  EXPECT_EQ(state.flows().at(0).sum, -1);
  EXPECT_EQ(state.flows().at(0).omega, -0.25);
  EXPECT_EQ(state.gone().sum, -2.5);
  EXPECT_EQ(state.gone().omega, -0.625);
  EXPECT_EQ(state.added().sum, 4);
  EXPECT_EQ(state.balance().sum, 0.5);
  EXPECT_EQ(state.balance().omega, 0.125);
}

}  // namespace
}  // namespace parley::peer_state_test
