#include <gtest/gtest.h>

#include <cmath>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/features/rules/validate.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "common/setup/start.h"
#include "modules/papers/study/decentralization/lockstep_peers.h"
#include "modules/papers/study/decentralization/twin_noise.h"
#include "tests/support/status_matchers.h"
#include "tools/sim/simulator.h"

namespace parley::decentralization {
namespace {

constexpr int kPeers = 6, kRounds = 9;

// The step size is at its peak in rounds 3 and 4, and then a half of it.
v1::RunConfig SmallRun(absl::string_view gossip,
                       absl::string_view precision = "FLOAT64") {
  v1::RunConfig config =
      LoadRunText(
          absl::StrCat(
              "model { mlp { hidden: 5 } } data { partition { parts: ", kPeers,
              " } train { mixture { rows: 120 features: 4 classes: 3 } } }"
              " local { sgd { batch_size: 4 steps: 1 } step_size { initial: "
              "0.3 warmup_rounds: 2"
              " step_decay { at_rounds: 4 factor: 0.5 } } } stop { rounds: ",
              kRounds, " } precision: ", precision, " gossip { ", gossip, " }"),
          "x.textproto")
          .value();
  StateFacts(ProbeData(config).value(), &config);
  return config;
}

ParameterVector Numbers(const std::vector<double>& values) {
  ParameterVector vector(DType::kFloat64, std::ssize(values));
  std::copy(values.begin(), values.end(), vector.As<double>().begin());
  return vector;
}

// Numbers that go a tenth of the way to the peer's index.
class Pull final : public Trainer {
 public:
  explicit Pull(int64_t peer) : target_(static_cast<double>(peer)) {}
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector& w) override {
    for (double& x : w.As<double>()) x += 0.1 * (target_ - x);
    return TrainResult();
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("no rows");
  }

 private:
  const double target_;
};

LockstepPeers PulledPeers(absl::string_view gossip) {
  return LockstepPeers::Create(
             SmallRun(gossip), Numbers({0}),
             [](int64_t peer) { return std::make_unique<Pull>(peer); })
      .value();
}

TEST(LockstepPeersTest, MakeTheModelOfTheProtocolBitForBit) {
  for (const char* gossip :
       {"exact_average {}", "topology { ring {} }", "topology { grid {} }",
        "topology { static_exponential {} }",
        "topology { one_peer_exponential {} }",
        "topology { random_matching {} }",
        "topology { star {} } d_sgd { order: ADAPT_THEN_COMBINE }",
        "topology { ring {} } d_sgd { adaptive_consensus {} }",
        ("topology { static_exponential {} } d_sgd { adaptive_consensus { "
         "power: 1.3 } }")}) {
    for (const char* precision : {"FLOAT32", "FLOAT64"}) {
      SCOPED_TRACE(absl::StrCat(gossip, precision));
      SimulatorOptions options;
      const v1::RunConfig& config = options.config =
          SmallRun(gossip, precision);
      ASSERT_OK_AND_ASSIGN(
          LockstepPeers peers,
          LockstepPeers::Create(config, StartOf(config).value(),
                                PartTrainers(config, nullptr).value()));
      for (int round = 1; round <= kRounds; ++round)
        ASSERT_OK(peers.Round(round));
      EXPECT_EQ(peers.Average().Hash(), Simulate(options).value().model.Hash());
    }
  }
}

TEST(LockstepPeersTest, StartFromTheirOwnModelsAsInTheProtocol) {
  for (const char* gossip : {"exact_average {}", "topology { ring {} }"}) {
    SimulatorOptions options;
    v1::RunConfig& config = options.config = SmallRun(gossip);
    config.mutable_start()->mutable_random()->set_per_peer(true);
    ASSERT_OK_AND_ASSIGN(
        LockstepPeers peers,
        LockstepPeers::Create(config, StartOf(config).value(),
                              PartTrainers(config, nullptr).value()));
    EXPECT_NE(peers.models()[0].Hash(), peers.models()[1].Hash());
    for (int round = 1; round <= kRounds; ++round)
      ASSERT_OK(peers.Round(round));
    EXPECT_EQ(peers.Average().Hash(), Simulate(options).value().model.Hash());
  }
}

TEST(LockstepPeersTest, KeepTheirOwnBuffers) {
  v1::RunConfig config = SmallRun("exact_average {}");
  config.mutable_model()->mutable_exported()->set_learned(1);
  ASSERT_OK_AND_ASSIGN(
      LockstepPeers peers,
      LockstepPeers::Create(config, Numbers({0, 0}), [](int64_t peer) {
        return std::make_unique<Pull>(peer);
      }));
  ASSERT_OK(peers.Round(1));
  ASSERT_OK(peers.Round(2));
  for (int j = 0; j < kPeers; ++j) {
    EXPECT_NEAR(peers.models()[j].As<double>()[0], 0.19 * 2.5, 1e-14);
    EXPECT_NEAR(peers.models()[j].As<double>()[1], 0.19 * j, 1e-14);
  }
}

TEST(LockstepPeersTest, NoiseMovesWhereGradientsAreTakenAndNotTheModel) {
  LockstepPeers peers = PulledPeers("exact_average {}");
  ASSERT_OK(peers.Round(
      1, [](int, ParameterVector* point) { point->As<double>()[0] += 7; }));
  EXPECT_NEAR(peers.Average().As<double>()[0], 0.1 * (2.5 - 7), 1e-14);
}

TEST(AdaptiveConsensusTest, MixesByTheSquareOfTheStepSizeAndKeepsTheMean) {
  LockstepPeers peers = PulledPeers(
      "topology { ring {} } d_sgd { adaptive_consensus {} order: "
      "ADAPT_WHILE_COMMUNICATING }");
  std::vector<double> x(kPeers);
  for (int round = 1; round <= kRounds; ++round) {
    ASSERT_OK(peers.Round(round));
    const double gamma = round <= 4 ? 1 : 0.25;
    const std::vector<double> old = x;
    for (int j = 0; j < kPeers; ++j) {
      const double mixed =
          (old[(j + 1) % kPeers] + old[j] + old[(j + kPeers - 1) % kPeers]) / 3;
      x[j] += gamma * (mixed - old[j]) + 0.1 * (j - old[j]);
      EXPECT_NEAR(peers.models()[j].As<double>()[0], x[j], 1e-14);
    }
    EXPECT_NEAR(peers.Average().As<double>()[0],
                2.5 * (1 - std::pow(0.9, round)), 1e-14);
  }
}

TEST(AdaptiveConsensusTest, TheBoundThatIsToldHolds) {
  SimulatorOptions options;
  options.config =
      SmallRun("topology { ring {} } d_sgd { adaptive_consensus {} }");
  RoundReport last;
  options.on_round = [&](const RoundReport& report) { last = report; };
  ASSERT_OK(Simulate(options));
  EXPECT_NEAR(last.metrics["rho"], 0.75 + 0.25 * 2 / 3, 1e-9);
  EXPECT_LE(last.metrics[kContraction], last.metrics["rho"]);
  EXPECT_GT(last.metrics[kContraction], 2.0 / 3);
  options.config.mutable_local()->mutable_step_size()->mutable_constant();
  EXPECT_THAT(
      CheckRun(options.config),
      StatusIs(absl::StatusCode::kInvalidArgument, "decaying local.step_size"));
}

TEST(TwinNoiseTest, HasTheCovarianceOfTheTwinOrItsTraceAndIsFreshForEachPeer) {
  // About (10, 20): Ξ = [[2, 1], [1, 2/3]]. The third number is a buffer.
  std::vector<ParameterVector> twin;
  twin.push_back(Numbers({12, 21, 5}));
  twin.push_back(Numbers({9, 19, 50}));
  twin.push_back(Numbers({9, 20, 0}));
  for (const bool isotropic : {false, true}) {
    constexpr int kDraws = 100000;
    TwinNoise noise(isotropic);
    Rng rng(1, "test");
    double xx = 0, xy = 0, yy = 0, between_peers = 0;
    for (int i = 0; i < kDraws; ++i) {
      noise.Draw(twin, 2, rng);
      ParameterVector one = Numbers({0, 0, 0}), other = one.Clone();
      noise.Add(0, &one);
      noise.Add(2, &other);
      ASSERT_EQ(one.As<double>()[2], 0);
      const double x = other.As<double>()[0], y = other.As<double>()[1];
      xx += x * x / kDraws;
      xy += x * y / kDraws;
      yy += y * y / kDraws;
      between_peers += x * one.As<double>()[0] / kDraws;
    }
    EXPECT_NEAR(xx, isotropic ? 4.0 / 3 : 2, 0.04);
    EXPECT_NEAR(xy, isotropic ? 0 : 1, 0.04);
    EXPECT_NEAR(yy, isotropic ? 4.0 / 3 : 2.0 / 3, 0.04);
    EXPECT_NEAR(between_peers, 0, 0.04);
  }
}

}  // namespace
}  // namespace parley::decentralization
