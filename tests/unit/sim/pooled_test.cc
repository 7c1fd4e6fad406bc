// With default settings, every kind of run ends near the least-squares fit of
// the pooled rows, or fails.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <Eigen/Dense>
#include <fstream>
#include <random>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"
#include "tools/sim/simulator.h"

namespace parley::pooled_test {
namespace {

using ::testing::HasSubstr;

class PooledTest : public ::testing::Test {
 protected:
  // Writes four sites of very different sizes. The smaller a site is, the
  // higher is its intercept, so any other weights than the rows give another
  // fit. The third site's outcomes are multiplied by `unit`.
  void WriteSites(int seed, double unit = 1) {
    std::mt19937 random(seed);
    std::normal_distribution<double> normal;
    std::ofstream file(path_);
    file << "site,x,y\n";
    Eigen::Matrix2d gram = Eigen::Matrix2d::Zero();
    Eigen::Vector2d moments = Eigen::Vector2d::Zero();
    for (int site = 0; site < 4; ++site) {
      const int rows =
          (40 << site) * (site + 1) / 2 + static_cast<int>(random() % 30);
      for (int row = 0; row < rows; ++row) {
        const Eigen::Vector2d x(normal(random), 1);
        const double y =
            (x[0] + 3 - site + 0.3 * normal(random)) * (site == 2 ? unit : 1);
        file << site << "," << x[0] << "," << y << "\n";
        gram += x * x.transpose();
        moments += y * x;
      }
    }
    pooled_ = gram.ldlt().solve(moments);
  }

  absl::StatusOr<SimulatorResult> Train(
      const std::string& more, const std::vector<std::string>& settings = {}) {
    const std::string text = absl::StrCat(
        "model { linear_regression {} } precision: FLOAT64 stop { rounds: 200 "
        "} "
        "local { sgd {} step_size { initial: 0.005 } } data { train { csv { "
        "path: '",
        path_,
        "' target: 'y' } } partition { by_column { column: 'site' } } } ",
        more);
    SimulatorOptions options;
    PARLEY_ASSIGN_OR_RETURN(options.config,
                            LoadRunText(text, "x.textproto", settings));
    options.say = [](LogLevel, const std::string&) {};
    return Simulate(std::move(options));
  }

  double Distance(const SimulatorResult& result) const {
    return (Eigen::Vector2d(result.model.As<double>().data()) - pooled_).norm();
  }

  const std::string path_ = ::testing::TempDir() + "/pooled_sites.csv";
  Eigen::Vector2d pooled_;
};

TEST_F(PooledTest, EveryRowCountsOnceInEveryMode) {
  int seed = 0;
  for (const char* mode :
       {"", "privacy { secure_sum {} }", "aggregation { scaffold {} }",
        "gossip {}", "gossip { topology { ring {} } }",
        "gossip { exact_average {} }", "gossip { push_sum {} }",
        "gossip { decent_lam {} }", "gossip { gradient_tracking {} }",
        "gossip { d2 {} }", "gossip { choco {} }", "gossip { ad_psgd {} }"}) {
    for (const char* setting : {"seed=1", "local.sgd.epochs=1"}) {
      SCOPED_TRACE(absl::StrCat(mode, " ", setting));
      WriteSites(++seed);
      ASSERT_OK_AND_ASSIGN(const SimulatorResult result,
                           Train(mode, {setting}));
      EXPECT_EQ(result.status.state(), v1::FINISHED);
      EXPECT_LT(Distance(result), 0.1);
    }
  }
}

TEST_F(PooledTest, TextbookFedAvgMissesThatFit) {
  WriteSites(1);
  ASSERT_OK_AND_ASSIGN(
      const SimulatorResult result,
      Train("aggregation { fed_avg {} }", {"local.sgd.epochs=1"}));
  EXPECT_GT(Distance(result), 0.25);
}

TEST_F(PooledTest, ASiteWithAnotherUnitFailsTheRun) {
  WriteSites(1, /*unit=*/1000);
  for (const char* mode : {"", "privacy { secure_sum {} }", "gossip {}",
                           "gossip { ad_psgd {} }"}) {
    SCOPED_TRACE(mode);
    const absl::StatusOr<SimulatorResult> result = Train(mode);
    EXPECT_TRUE(!result.ok() || result->status.state() == v1::FAILED);
    EXPECT_THAT(result.ok() ? result->status.detail()
                            : std::string(result.status().message()),
                HasSubstr("the update of client-0003 is far larger"));
  }
}

TEST_F(PooledTest, TheGuardLeavesHonestRunsAlone) {
  WriteSites(2);
  for (const auto& [mode, off] :
       {std::pair("privacy { secure_sum {} }",
                  "aggregation.leave_out_outliers=false"),
        std::pair("gossip {}", "gossip.leave_out_outliers=false")}) {
    ASSERT_OK_AND_ASSIGN(const SimulatorResult guarded, Train(mode));
    ASSERT_OK_AND_ASSIGN(const SimulatorResult plain, Train(mode, {off}));
    EXPECT_EQ(guarded.model.Hash(), plain.model.Hash()) << mode;
  }
}

// The test set is from another distribution, so its best round is an early one.
TEST_F(PooledTest, HeldOutRowsChooseTheBestRoundRatherThanTheTestSet) {
  WriteSites(3);
  const std::string test = ::testing::TempDir() + "/pooled_test_set.csv";
  std::ofstream(test) << "x,y\n1,0\n-1,0\n2,0\n";
  for (const char* mode : {"", "gossip {}"}) {
    SCOPED_TRACE(mode);
    std::vector<std::string> settings = {
        "data.held_out=0.2", "stop.patience=2",
        absl::StrCat("data.test.csv={path: '", test, "' target: 'y'}")};
    ASSERT_OK_AND_ASSIGN(const SimulatorResult result, Train(mode, settings));
    EXPECT_GT(result.status.round(), 10);
    settings.push_back("checkpoints.best_by_held_out=false");
    ASSERT_OK_AND_ASSIGN(const SimulatorResult former, Train(mode, settings));
    EXPECT_EQ(former.status.round(), 3);
  }
}

TEST_F(PooledTest, ARunThatDivergesSlowlyFails) {
  WriteSites(1);
  ASSERT_OK_AND_ASSIGN(const SimulatorResult result,
                       Train("", {"local.gd={}", "local.step_size.initial=2.3",
                                  "stop.rounds=30"}));
  EXPECT_EQ(result.status.state(), v1::FAILED);
  EXPECT_EQ(result.status.cause().code(), v1::Cause::DIVERGED);
}

TEST_F(PooledTest, ARunThatDivergesBelowItsFirstLossFails) {
  // The intercept converges at once, while the slope's error grows slowly.
  {
    std::ofstream file(path_);
    file << "site,x,y\n";
    for (int row = 0; row < 160; ++row) {
      const double x = row % 2 == 0 ? 1.45 : -1.45;
      file << row / 40 << "," << x << "," << 100 + x << "\n";
    }
  }
  ASSERT_OK_AND_ASSIGN(const SimulatorResult result,
                       Train("", {"local.gd={}", "local.step_size.initial=1",
                                  "stop.rounds=35"}));
  EXPECT_EQ(result.status.cause().code(), v1::Cause::DIVERGED);
}

}  // namespace
}  // namespace parley::pooled_test
