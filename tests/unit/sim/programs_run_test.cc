// SCAFFOLD and FedBuff in whole simulated runs, against direct calculations.
#include <gtest/gtest.h>

#include <Eigen/Dense>
#include <cmath>
#include <filesystem>

#include "server/store/recorded_run.h"
#include "tests/unit/sim/runs.h"

namespace parley {
namespace {

// Clients with different features, and different numbers of rows.
v1::RunConfig LeastSquares(const std::string& more) {
  auto config = LoadRunText(
      absl::StrCat(
          "model { linear_regression { bias: false } } precision: FLOAT64 "
          "data { train { regression { rows: 120 features: 4 noise: 1 } } "
          "partition { parts: 5 power_law {} } } start { zeros {} } "
          "local { gd { steps: 20 } step_size { initial: 0.01 } } ",
          more),
      "run.textproto");
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

struct Normal {  // Of the loss |Xw - y|² / 2n.
  Eigen::Matrix4d xx = Eigen::Matrix4d::Zero();
  Eigen::Vector4d xy = Eigen::Vector4d::Zero();
  double rows = 0;

  void Add(const Dataset<double>& data) {
    const Eigen::Map<const Eigen::Matrix<double, -1, 4, Eigen::RowMajor>> x(
        data.All().dense, data.rows(), 4);
    xx += x.transpose() * x;
    xy += x.transpose() *
          Eigen::Map<const Eigen::VectorXd>(data.targets().data(), data.rows());
    rows += static_cast<double>(data.rows());
  }
};

double DistanceToPooled(const v1::RunConfig& config) {
  Normal all;
  for (const Dataset<double>& part : PartsOf(config)) all.Add(part);
  return (Eigen::Vector4d(ModelOf(config).data()) - all.xx.ldlt().solve(all.xy))
      .norm();
}

TEST(Scaffold, ReachesThePooledSolutionThatFedAvgMisses) {
  const std::string stop = "stop { rounds: 400 } ";
  EXPECT_GT(DistanceToPooled(LeastSquares(stop)), 1e-3);
  for (const char* cohort :
       {"", "cohort { fraction: 0.6 } wire { inline_bytes: 0 }"}) {
    EXPECT_LT(DistanceToPooled(
                  LeastSquares(stop + cohort + " aggregation { scaffold {} }")),
              1e-9);
  }
}

TEST(FedBuff, FollowsTheFormulaAndReplaysBitForBit) {
  for (const char* wire :
       {"", "wire { inline_bytes: 0 } limits { transfers: 1 }"}) {
    SimulatorOptions options;
    options.config = LeastSquares(absl::StrCat(
        "aggregation { fed_buff { size: 2 } } stop { rounds: 40 } ", wire));
    options.speed_spread = 10;
    options.folder = ::testing::TempDir() + "/parley_fed_buff_run";
    std::filesystem::remove_all(options.folder);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult result, Simulate(options));
    ASSERT_OK_AND_ASSIGN(const RecordedRun run,
                         ReadRecordedRun(options.folder));
    std::filesystem::remove_all(options.folder);

    const std::vector<Dataset<double>> parts = PartsOf(options.config);
    std::vector<Eigen::Vector4d> models = {Eigen::Vector4d::Zero()};
    int64_t stalest = 0;
    for (const auto& [number, round] : run.rounds) {
      ASSERT_EQ(round.counted.size(), 2);
      Eigen::Vector4d sum = Eigen::Vector4d::Zero();
      double rows = 0;
      for (const v1::CohortMember& member : round.counted) {
        Normal own;
        own.Add(parts[member.part()]);
        const Eigen::Vector4d& start = models[number - 1 - member.staleness()];
        Eigen::Vector4d w = start;
        for (int k = 0; k < 20; ++k)
          w -= 0.01 * (own.xx * w - own.xy) / own.rows;
        sum += own.rows * (w - start) / std::sqrt(1 + member.staleness());
        rows += own.rows;
        stalest = std::max(stalest, member.staleness());
      }
      models.emplace_back(models.back() + sum / rows);
    }
    EXPECT_GT(stalest, 3);
    EXPECT_LT(
        (Eigen::Vector4d(result.model.As<double>().data()) - models.back())
            .norm(),
        1e-12);

    options.folder.clear();
    options.speed_spread = 0;
    options.script = ReplayScript(run);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult again, Simulate(options));
    EXPECT_EQ(again.model.Hash(), result.model.Hash());
  }
}

}  // namespace
}  // namespace parley
