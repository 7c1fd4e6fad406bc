#include "client/sdk/same_rows.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "client/session/config_trainer.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"

namespace parley::same_rows_test {
namespace {

constexpr char kRun[] = R"(
  model { linear_regression {} features: 1 } cohort { min: 1 }
  local { gd {} step_size { initial: 0.1 } } data { held_out: 0.2 }
  stop { rounds: 9 })";

class SameRowsTest : public ::testing::Test {
 protected:
  SameRowsTest() {
    std::filesystem::remove_all(folder_);
    std::iota(values_.begin(), values_.end(), 0);
  }

  // Starts a client of the run on `values_`.
  absl::Status Begin(const std::vector<std::string>& settings) {
    PARLEY_ASSIGN_OR_RETURN(const v1::RunConfig config,
                            LoadRunText(kRun, "x.textproto", settings));
    const RowsInMemory rows = {
        .features = 1, .values = values_, .targets = values_};
    PARLEY_ASSIGN_OR_RETURN(const std::unique_ptr<Trainer> trainer,
                            MakeRowsTrainer(config, rows, false, "north"));
    return trainer->Begin({.spec = ParameterSpec(), .state_folder = folder_});
  }
  absl::Status BeginWithBestRound() { return Begin({"stop.patience=2"}); }

  const std::string folder_ = ::testing::TempDir() + "/same_rows";
  std::vector<float> values_ = std::vector<float>(5000);
};

TEST_F(SameRowsTest, RowsMayBeReorderedAndAdded) {
  ASSERT_OK(BeginWithBestRound());
  std::ranges::reverse(values_);
  EXPECT_OK(BeginWithBestRound());
  values_.push_back(-1);
  EXPECT_OK(BeginWithBestRound());
}

TEST_F(SameRowsTest, OneCorrectedRowIsRefusedUntilItIsRestored) {
  ASSERT_OK(BeginWithBestRound());
  values_[7] += 0.5;
  EXPECT_THAT(BeginWithBestRound(),
              StatusIs(absl::StatusCode::kDataLoss, "has changed"));
  values_[7] -= 0.5;
  EXPECT_OK(BeginWithBestRound());
}

TEST_F(SameRowsTest, AnAddedRowDoesNotHideAnotherUnit) {
  ASSERT_OK(BeginWithBestRound());
  for (float& value : values_) value *= 2.2F;
  values_.push_back(-1);
  EXPECT_THAT(BeginWithBestRound(),
              StatusIs(absl::StatusCode::kDataLoss, "has changed"));
}

TEST_F(SameRowsTest, ARunThatOnlyTrainsTakesCorrectedRows) {
  ASSERT_OK(Begin({}));
  values_[7] += 0.5;
  EXPECT_OK(Begin({}));
}

}  // namespace
}  // namespace parley::same_rows_test
