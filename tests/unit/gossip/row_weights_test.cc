// Weights by rows and the evaluated average, against loops over dense matrices.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/support/inline_executor.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/gossip/matrix_bench.h"

namespace parley::row_weights_test {
namespace {

constexpr int kPeers = 5;
constexpr int64_t kElements = 7;
constexpr double kRows[kPeers] = {100, 5000, 100, 300, 1000};

// Takes a step of 0.1 on a quadratic whose minimum is at the peer's number.
class QuadraticTrainer final : public Trainer {
 public:
  explicit QuadraticTrainer(int peer) : peer_(peer) {}
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector& x) override {
    for (double& value : x.As<double>()) value -= 0.1 * (value - peer_);
    return TrainResult{.examples = kRows[peer_], .local_steps = 1};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return TrainResult();
  }

 private:
  const int peer_;
};

GossipWorldOptions Options(Executor* pool, AlgorithmOptions algorithm,
                           int64_t rounds,
                           const TopologyOptions& topology = {.kind = "ring"}) {
  GossipWorldOptions options =
      BenchOptions(pool, MakeSchedule(topology, kPeers), rounds, kElements);
  options.algorithm = std::move(algorithm);
  options.trainer = [](int peer) {
    return std::make_unique<QuadraticTrainer>(peer);
  };
  options.step_time = [](int peer) { return absl::Milliseconds(1 + peer); };
  return options;
}

Vector FinalModel(GossipWorldOptions options) {
  const auto world = GossipWorld::Create(std::move(options)).value();
  EXPECT_OK(world->Run());
  return ToVector(world->node(0).state().Model());
}

constexpr double kPooledMinimum =
    (5000 + 2 * 100 + 3 * 300 + 4 * 1000) / 6500.0;

TEST(RowWeights, ScaleLocalChangesByShareOfLargestPeer) {
  InlineExecutor pool;
  GossipWorldOptions options =
      Options(&pool, {.combine = true, .weighs_rows = true}, 10);
  const Matrix w = MatrixOf(*options.schedule, 0);
  Trajectory trajectory;
  trajectory.Watch(&options);
  FinalModel(std::move(options));
  Matrix x = StartMatrix(kPeers, kElements);
  for (int round = 1; round <= 10; ++round) {
    for (int j = 0; j < kPeers; ++j) {
      for (int i = 0; i < kElements; ++i)
        x(j, i) -= kRows[j] / 5000 * 0.1 * (x(j, i) - j);
    }
    x = w * x;
    for (int j = 0; j < kPeers; ++j)
      EXPECT_NEAR(trajectory.At(round)[j][3], x(j, 3), 1e-12);
  }
}

TEST(RowWeights, DoubleTheLargestChangeOnlyAmongFewPeers) {
  for (const auto& [peers, unit] : {std::pair{4, 2500.0}, {5, 5000.0}}) {
    InlineExecutor pool;
    GossipWorldOptions options = BenchOptions(
        &pool, MakeSchedule({.kind = "ring"}, peers), /*rounds=*/1, kElements);
    options.algorithm = {
        .combine = true, .weighs_rows = true, .weighs_steps = true};
    options.trainer = [](int peer) {
      return std::make_unique<QuadraticTrainer>(peer);
    };
    const Matrix w = MatrixOf(*options.schedule, 0);
    Trajectory trajectory;
    trajectory.Watch(&options);
    FinalModel(std::move(options));
    Matrix x = StartMatrix(peers, kElements);
    for (int j = 0; j < peers; ++j)
      x(j, 3) -= kRows[j] / unit * 0.1 * (x(j, 3) - j);
    x = w * x;
    for (int j = 0; j < peers; ++j)
      EXPECT_NEAR(trajectory.At(1)[j][3], x(j, 3), 1e-12);
  }
}

TEST(RowWeights, MakeExactAverageEqualFedAvg) {
  InlineExecutor pool;
  GossipWorldOptions options =
      Options(&pool, {.kind = "exact_average", .weighs_rows = true}, 10);
  options.start = [](int) { return ToParameters(Vector(kElements, 9)); };
  double x = 9;
  for (int round = 0; round < 10; ++round) x -= 0.1 * (x - kPooledMinimum);
  EXPECT_NEAR(FinalModel(std::move(options))[0], x, 1e-12);
}

TEST(RowWeights, LeadEveryAlgorithmToPooledMinimum) {
  // Equal weights would give 2. Without tracking, a constant step leaves a
  // bias.
  for (const auto& [kind, tolerance] :
       std::map<const char*, double>{{"d_sgd", 0.06},
                                     {"push_sum", 0.06},
                                     {"decent_lam", 0.06},
                                     {"ad_psgd", 0.3},
                                     {"gradient_tracking", 1e-6},
                                     {"d2", 1e-6}}) {
    InlineExecutor pool;
    GossipWorldOptions options =
        Options(&pool, {.kind = kind, .weighs_rows = true}, 800);
    options.step_time = [](int) { return absl::Milliseconds(1); };
    Trajectory trajectory;
    trajectory.Watch(&options);
    const double last = FinalModel(std::move(options))[0];
    // In the end, ad_psgd leans towards the peer that finishes last.
    const bool pairs = std::string_view(kind) == "ad_psgd";
    EXPECT_NEAR(pairs ? MeanOf(trajectory.At(400))[0] : last, kPooledMinimum,
                tolerance)
        << kind;
  }
}

TEST(EvaluatedAverage, IsMeanOfModelsAndLeavesTrainingUnchanged) {
  const std::vector<std::pair<AlgorithmOptions, TopologyOptions>> cases = {
      {{}, {.kind = "ring"}},
      {{.kind = "gradient_tracking"}, {.kind = "path"}},
      {{.kind = "choco", .compressor = "bfloat16"}, {.kind = "ring"}},
      {{.kind = "push_sum"}, {.kind = "one_peer_exponential"}},
      {{.kind = "exact_average"}, {.kind = "ring"}}};
  for (const auto& [algorithm, topology] : cases) {
    SCOPED_TRACE(algorithm.kind);
    InlineExecutor pool;
    GossipWorldOptions options = Options(&pool, algorithm, 9, topology);
    options.settings.set_evaluates_average(true);
    options.evaluate_every = 2;
    Trajectory trajectory;
    trajectory.Watch(&options);
    std::map<int, std::vector<Vector>> averages;
    options.on_evaluation =
        [&](int peer, const std::shared_ptr<const ParameterVector>& average) {
          averages[peer].push_back(average ? ToVector(*average) : Vector());
        };
    EXPECT_EQ(FinalModel(std::move(options)),
              FinalModel(Options(&pool, algorithm, 9, topology)));
    ASSERT_EQ(averages[0].size(), 4u);
    for (int peer = 1; peer < kPeers; ++peer)
      EXPECT_EQ(averages[peer], averages[0]);
    ASSERT_EQ(std::ssize(averages[0][1]), kElements);
    EXPECT_NEAR(averages[0][1][5], MeanOf(trajectory.At(4))[5], 1e-12);
  }
}

}  // namespace
}  // namespace parley::row_weights_test
