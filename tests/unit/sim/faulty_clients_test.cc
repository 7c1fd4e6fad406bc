// Simulated faults and clipped gossip in whole runs, against direct
// calculations.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "client/gossip/peer_report.h"
#include "common/base/random.h"
#include "common/features/run_gossip.h"
#include "common/report/conservation.h"
#include "common/setup/facts.h"
#include "common/setup/probe_data.h"
#include "server/store/recorded_run.h"
#include "tests/support/inline_executor.h"
#include "tests/unit/sim/runs.h"
#include "tools/sim/gossip_world.h"
#include "tools/sim/part_trainers.h"

namespace parley::faulty_clients_test {
namespace {

using ::testing::DoubleNear;
using ::testing::HasSubstr;
using ::testing::Pointwise;
using Numbers = std::vector<double>;

constexpr double kStep = 0.1;
constexpr char kRegression[] =
    "model { linear_regression { bias: false } } data { train { regression { "
    "rows: 120 features: 4 noise: 1 } } partition { parts: 6 } } ";
constexpr char kClasses[] =
    "model { softmax { bias: false } } data { train { mixture { rows: 600 "
    "features: 4 classes: 3 } } test { mixture { rows: 300 features: 4 "
    "classes: 3 } } partition { parts: 6 } held_out: 0.1 } ";

// Each round is one step of gradient descent, and the run starts from zeros.
absl::StatusOr<v1::RunConfig> LoadDescent(const std::string& text, int rounds) {
  return LoadRunText(
      absl::StrCat(text, " precision: FLOAT64 start { zeros {} } ",
                   "local { gd {} step_size { initial: ", kStep, " } } ",
                   "stop { rounds: ", rounds, " }"),
      "run.textproto");
}

v1::RunConfig Descent(const std::string& text, int rounds = 1) {
  const auto config = LoadDescent(text, rounds);
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

// Returns −η times the gradient of the mean squared loss at w.
Numbers LeastSquaresUpdate(const Dataset<double>& data, const Numbers& w) {
  Numbers update(4);
  for (int64_t row = 0; row < data.rows(); ++row) {
    const double* x = data.All().dense + 4 * row;
    double error = -data.targets()[row];
    for (int i = 0; i < 4; ++i) error += w[i] * x[i];
    for (int i = 0; i < 4; ++i) {
      update[i] -= kStep * error * x[i] / static_cast<double>(data.rows());
    }
  }
  return update;
}

std::vector<RoundReport> ReportsOf(const v1::RunConfig& config) {
  std::vector<RoundReport> reports;
  ModelOf(config, [&](const RoundReport& round) { reports.push_back(round); });
  return reports;
}

double AccuracyOf(const std::string& more) {
  const auto reports = ReportsOf(Descent(kClasses + more, 40));
  return reports.empty() ? -1 : reports.back().test_set.accuracy.value_or(-1);
}

TEST(Faults, LastClientsScaleTheirUpdates) {
  for (const auto& [kind, factor] :
       {std::pair("flip_signs {}", -1.0), std::pair("scale {}", -10.0),
        std::pair("scale { factor: 2.5 }", 2.5)}) {
    const v1::RunConfig config = Descent(
        absl::StrCat(kRegression, "faults { clients: 2 ", kind, " }"), 3);
    const auto parts = PartsOf(config);
    Numbers w(4);
    for (int round = 0; round < 3; ++round) {
      const Numbers start = w;
      for (int k = 0; k < 6; ++k) {
        const Numbers update = LeastSquaresUpdate(parts[k], start);
        for (int i = 0; i < 4; ++i)
          w[i] += (k < 4 ? 1 : factor) * update[i] / 6;
      }
    }
    EXPECT_THAT(ModelOf(config), Pointwise(DoubleNear(1e-12), w)) << kind;
  }
}

TEST(Faults, NoFaultyClientChangesNothing) {
  EXPECT_EQ(ModelOf(Descent(
                absl::StrCat(kClasses, "faults { clients: 0 noise {} }"), 3)),
            ModelOf(Descent(kClasses, 3)));
}

TEST(Faults, FlipLabelsMirrorsTheClasses) {
  const v1::RunConfig config =
      Descent(absl::StrCat(kClasses, "faults { clients: 2 flip_labels {} }"));
  const auto parts = PartsOf(config);
  Numbers w(12);  // One line of weights for each class.
  for (int k = 0; k < 6; ++k) {
    for (int64_t row = 0; row < parts[k].rows(); ++row) {
      const double label = parts[k].targets()[row];
      for (int c = 0; c < 3; ++c) {
        const double error = 1.0 / 3 - (c == (k < 4 ? label : 2 - label));
        for (int i = 0; i < 4; ++i) {
          w[4 * c + i] -=
              kStep * error * parts[k].All().dense[4 * row + i] / 540;
        }
      }
    }
  }
  EXPECT_THAT(ModelOf(config), Pointwise(DoubleNear(1e-12), w));
}

// At zero, the logistic loss's gradient is odd in the labels.
TEST(Faults, FlipLabelsNegatesTheSignsOfSparseRows) {
  const std::string path = ::testing::TempDir() + "/parley_faults.libsvm";
  std::ofstream(path) << "1 1:1 3:2\n-1 2:1\n1 3:4\n-1 1:2 2:3\n";
  const std::string run =
      absl::StrCat("model { logistic {} } data { train { libsvm { path: '",
                   path, "' } } partition { parts: 2 consecutive {} } } ");
  const Numbers flipped =
      ModelOf(Descent(run + "faults { clients: 1 flip_labels {} }"));
  EXPECT_EQ(flipped,
            ModelOf(Descent(run + "faults { clients: 1 flip_signs {} }")));
  EXPECT_NE(flipped, ModelOf(Descent(run)));
  std::filesystem::remove(path);
}

TEST(Faults, NoiseHasItsDeviationAndIsFreshInEachRound) {
  const std::string run =
      "model { logistic {} } data { train { mixture { rows: 8 features: 4000 "
      "noise: 0 } } partition { parts: 4 } } ";
  const Numbers honest = ModelOf(Descent(run, 2));
  const Numbers noisy =
      ModelOf(Descent(run + "faults { clients: 2 noise { deviation: 3 } }", 2));
  ASSERT_EQ(honest.size(), noisy.size());
  double squares = 0;
  for (size_t i = 0; i < noisy.size(); ++i) {
    squares += std::pow(noisy[i] - honest[i], 2);
  }
  // Four independent draws, each with the weight 1/4.
  EXPECT_NEAR(std::sqrt(squares / 4001), 3 * std::sqrt(4.0) / 4, 0.05);
}

TEST(Faults, ResumeAndReplayBitForBit) {
  SimulatorOptions options;
  options.config =
      Descent(absl::StrCat(kClasses, "cohort { fraction: 0.7 } ",
                           "faults { clients: 2 noise { deviation: 0.1 } }"),
              8);
  options.say = [](LogLevel, const std::string&) {};
  ASSERT_OK_AND_ASSIGN(const SimulatorResult whole, Simulate(options));

  options.threads = 2;
  options.folder = ::testing::TempDir() + "/parley_faults_run";
  std::filesystem::remove_all(options.folder);
  SimulatorOptions first = options;
  int64_t done = 0;
  first.on_round = [&done](const RoundReport& round) { done = round.round; };
  first.keep_going = [&done] { return done < 3; };
  ASSERT_OK_AND_ASSIGN(const SimulatorResult stopped, Simulate(first));
  EXPECT_EQ(stopped.status.state(), v1::STOPPED);
  options.resume = true;
  ASSERT_OK_AND_ASSIGN(const SimulatorResult resumed, Simulate(options));
  EXPECT_EQ(resumed.model.Hash(), whole.model.Hash());

  ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(options.folder));
  std::filesystem::remove_all(options.folder);
  SimulatorOptions replay;
  replay.config = run.opened.config();
  replay.script = ReplayScript(run);
  ASSERT_OK_AND_ASSIGN(const SimulatorResult replayed, Simulate(replay));
  EXPECT_EQ(replayed.model.Hash(), whole.model.Hash());
}

TEST(Faults, ReachTheModelThroughOtherFeatures) {
  for (const char* feature :
       {"aggregation { scaffold {} }", "aggregation { fed_buff { size: 3 } }",
        "aggregation { fed_nova {} }", "privacy { secure_sum {} }",
        "personal { ditto {} }", "wire { compress {} }", "gossip {}"}) {
    const std::string run = absl::StrCat(kClasses, feature);
    const Numbers faulty =
        ModelOf(Descent(run + " faults { clients: 2 flip_signs {} }", 4));
    EXPECT_EQ(faulty.size(), 12u) << feature;
    EXPECT_NE(faulty, ModelOf(Descent(run, 4))) << feature;
  }
}

TEST(Faults, HeldOutScoresCoverOnlyTheHonestClients) {
  const auto reports = ReportsOf(Descent(absl::StrCat(
      kClasses, "personal { ditto {} } faults { clients: 2 flip_labels {} }")));
  ASSERT_EQ(reports.size(), 1u);
  EXPECT_EQ(reports[0].counted.size(), 6u);
  EXPECT_EQ(reports[0].evaluations.size(), 4u);
}

TEST(Faults, RulesNameTheConflict) {
  const std::string fault = " faults { clients: 1 scale {} }";
  const std::string classes = kClasses;
  const std::string ring = classes + "gossip { topology { ring {} } ";
  for (const auto& [run, error] :
       std::vector<std::pair<std::string, const char*>>{
           {classes + "faults { clients: 1 }", "one of flip_signs"},
           {classes + "faults { scale {} }", "faults.clients is missing"},
           {classes + "faults { clients: 6 scale {} }",
            "partitions, which is 6"},
           {classes + "privacy { dp { epsilon: 1 } }" + fault,
            "with privacy.dp"},
           {"model { softmax {} } cohort { min: 2 }" + fault,
            "needs data.train"},
           {absl::StrCat(kRegression, "faults { clients: 1 flip_labels {} }"),
            "predicts classes"},
           {classes + "gossip { clipped_gossip {} topology { ring { directed: "
                      "true } } }",
            "must be undirected"},
           {ring + "clipped_gossip { faulty: 2 } }", "peer 0 has 2"},
           {ring + "clipped_gossip { faulty: 1 radius: 1 } }", "with radius"},
           {ring + "clipped_gossip {} average_every: 2 }", "ruin an average"},
           {ring + "clipped_gossip {} keep_ensemble: true }", "own models"},
           {ring + "clipped_gossip {} } diagnostics { average_direction {} }",
            "never averages"}}) {
    EXPECT_THAT(std::string(LoadDescent(run, 1).status().message()),
                HasSubstr(error))
        << run;
  }
}

// One round of ClippedGossip on a complete graph, whose weights are all 1/m.
std::vector<Numbers> MixClipped(const std::vector<Numbers>& z, double radius,
                                int faulty) {
  std::vector<Numbers> x = z;
  for (size_t j = 0; j < z.size(); ++j) {
    Numbers distances(z.size());
    for (size_t k = 0; k < z.size(); ++k) {
      for (int i = 0; i < 4; ++i)
        distances[k] += std::pow(z[k][i] - z[j][i], 2);
      distances[k] = std::sqrt(distances[k]);
    }
    Numbers sorted = distances;
    std::sort(sorted.rbegin(), sorted.rend());
    const double tau = radius > 0 ? radius : sorted[faulty];
    for (size_t k = 0; k < z.size(); ++k) {
      if (k == j) continue;
      for (int i = 0; i < 4; ++i) {
        x[j][i] += std::min(1.0, tau / distances[k]) * (z[k][i] - z[j][i]) /
                   static_cast<double>(z.size());
      }
    }
  }
  return x;
}

TEST(ClippedGossip, FollowsTheFormula) {
  struct Case {
    const char* fields;
    double radius;
    int faulty;
    double momentum;
  };
  for (const Case& c : {Case{"", 0, 1, 0}, Case{"radius: 0.15", 0.15, 0, 0},
                        Case{"faulty: 2 momentum: 0.5", 0, 2, 0.5}}) {
    const v1::RunConfig config = Descent(
        absl::StrCat(kRegression, "faults { clients: 1 scale {} } ",
                     "gossip { topology { complete {} } clipped_gossip { ",
                     c.fields, " } }"),
        4);
    const auto parts = PartsOf(config);
    std::vector<Numbers> x(6, Numbers(4));
    std::vector<Numbers> velocity = x;
    for (int round = 0; round < 4; ++round) {
      for (int j = 0; j < 6; ++j) {
        const Numbers update = LeastSquaresUpdate(parts[j], x[j]);
        for (int i = 0; i < 4; ++i) {
          velocity[j][i] =
              c.momentum * velocity[j][i] + (j < 5 ? 1 : -10) * update[i];
          x[j][i] += velocity[j][i];
        }
      }
      x = MixClipped(x, c.radius, c.faulty);
    }
    EXPECT_THAT(ModelOf(config), Pointwise(DoubleNear(1e-12), x[0]))
        << c.fields;
  }
}

TEST(ClippedGossip, EqualsDSgdWithAHugeRadius) {
  const std::string ring =
      absl::StrCat(kClasses, "gossip { topology { ring {} } ");
  const auto clipped = ReportsOf(
      Descent(ring + "clipped_gossip { radius: 1e30 momentum: 0.5 } }", 6));
  const auto plain = ReportsOf(
      Descent(ring + "d_sgd { order: ADAPT_THEN_COMBINE momentum: 0.5 } }", 6));
  ASSERT_EQ(clipped.size(), 6u);
  ASSERT_EQ(plain.size(), 6u);
  for (size_t i = 0; i < plain.size(); ++i) {
    EXPECT_EQ(clipped[i].evaluations.size(), 6u);
    EXPECT_TRUE(clipped[i].evaluations == plain[i].evaluations) << i;
    // The last round of d_sgd includes the final average.
    EXPECT_EQ(clipped[i].bytes_up, plain[std::min<size_t>(i, 4)].bytes_up);
  }
}

TEST(ClippedGossip, SurvivesAPeerThatRuinsDSgd) {
  const std::string graph = "gossip { topology { complete {} } ";
  const double honest = AccuracyOf(graph + "}");
  for (const char* kind : {"scale {}", "scale { factor: -1e200 }"}) {
    const std::string fault = absl::StrCat("faults { clients: 1 ", kind, " } ");
    EXPECT_GT(AccuracyOf(fault + graph + "clipped_gossip {} }"), honest - 0.03);
  }
  EXPECT_LT(AccuracyOf("faults { clients: 1 scale {} } " + graph + "}"), 0.4);
}

TEST(ClippedGossip, OutlastsAFaultyPeerWhoseOwnTrainingDiverges) {
  const Numbers model = ModelOf(Descent(
      absl::StrCat(kRegression,
                   "faults { clients: 1 scale { factor: -1e40 } } ",
                   "gossip { topology { complete {} } clipped_gossip {} }"),
      60));
  EXPECT_THAT(model,
              Pointwise(DoubleNear(0.3), ModelOf(Descent(kRegression, 60))));
}

TEST(ClippedGossip, RaisesNoAlarmInTheAudit) {
  const auto reports = ReportsOf(Descent(
      absl::StrCat(kClasses, "faults { clients: 1 noise {} } gossip { ",
                   "topology { ring {} } clipped_gossip { momentum: 0.5 } }"),
      10));
  ASSERT_EQ(reports.size(), 10u);
  for (const RoundReport& report : reports) {
    EXPECT_LT(report.metrics.at(kBalanceError), 1e-12);
    EXPECT_EQ(report.metrics.at(kConservationError), 0);
    EXPECT_EQ(report.evaluations.size(), 5u);  // Of the honest peers.
  }
}

// Loses some of the decisions on exchanges, which leaves the other end in
// doubt.
class LostDecisions final : public PeerFaults {
 public:
  bool BreaksAt(int, int, const v1::PeerMessage& message) override {
    const bool breaks = message.has_decision() && rng_.Below(20) == 0;
    lost += breaks ? 1 : 0;
    return breaks;
  }

  int lost = 0;

 private:
  Rng rng_{1, "decisions"};
};

TEST(ClippedGossip, ToleratesLostLinksDeathsAndJoins) {
  v1::RunConfig config = Descent(
      absl::StrCat(kRegression, "faults { clients: 1 scale {} } ",
                   "gossip { topology { complete {} } clipped_gossip {} }"));
  ASSERT_OK_AND_ASSIGN(const DataFacts facts, ProbeData(config));
  StateFacts(facts, &config);
  ASSERT_OK_AND_ASSIGN(const MakeTrainer make, PartTrainers(config, nullptr));
  InlineExecutor pool;
  LostDecisions faults;
  GossipWorldOptions options;
  ASSERT_OK_AND_ASSIGN(
      options.schedule,
      Schedule::Create(GossipTopologyOf(config), {.peers = 6}));
  const std::shared_ptr<const Schedule> schedule = options.schedule;
  options.most_peers = 7;
  options.algorithm = AlgorithmOptionsOf(config);
  options.rounds = 120;
  options.edge_timeout = absl::Seconds(2);
  options.pool = &pool;
  options.faults = &faults;
  options.start = [](int) { return ParameterVector(DType::kFloat64, 4); };
  // Peer 6 takes over the partition of peer 2.
  options.trainer = [&make](int peer) { return make(peer == 6 ? 2 : peer); };
  options.step_time = [](int) { return absl::Milliseconds(100); };
  ASSERT_OK_AND_ASSIGN(const auto world, GossipWorld::Create(options));
  world->world().RunAt(absl::UnixEpoch() + absl::Seconds(3), [&] {
    world->Kill(2);
    EXPECT_OK(world->ChangeMembership(
        {0, 1, 3, 4, 5, 6}, 1, world->node(0).machine().round() + 2, schedule));
  });
  ASSERT_OK(world->Run());

  EXPECT_GT(faults.lost, 10);
  const Numbers pooled = ModelOf(Descent(kRegression, 120));
  for (const int peer : {0, 1, 3, 4, 6}) {
    const PeerState& state = world->node(peer).state();
    EXPECT_EQ(world->node(peer).machine().epoch(), 1);
    EXPECT_LT(OwnBalanceError(BooksOf(peer, state)), 1e-12) << peer;
    EXPECT_THAT(state.x().As<double>(), Pointwise(DoubleNear(0.3), pooled));
  }
}

}  // namespace
}  // namespace parley::faulty_clients_test
