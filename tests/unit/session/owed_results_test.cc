#include "client/session/owed_results.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "client/session/final_model.h"
#include "client/session/site_results.h"

namespace parley::owed_results_test {
namespace {

TEST(OwedResults, ARestartedSiteAsksUntilItHasTheFiles) {
  const std::string folder = ::testing::TempDir() + "parley_owed_results";
  std::filesystem::remove_all(folder);
  v1::RunConfig config;
  config.set_name("risk-1");
  config.mutable_model()->mutable_logistic();
  const absl::Time start = absl::UnixEpoch();
  {
    OwedResults owed(folder);
    owed.Hold(config);
    EXPECT_TRUE(owed.TakeDue(start).empty());
  }
  OwedResults owed(folder);
  const auto due = owed.TakeDue(start);
  ASSERT_EQ(due.size(), 1U);
  EXPECT_TRUE(due[0].lacks_model);
  EXPECT_TRUE(owed.TakeDue(start + absl::Seconds(1)).empty());
  EXPECT_EQ(owed.TakeDue(start + absl::Seconds(2)).size(), 1U);

  std::filesystem::create_directories(folder + "/results");
  std::ofstream(FinalModelPath("", folder, "risk-1")) << "model";
  std::ofstream(ResultsStem(folder, "risk-1") + kResultIndexEnding) << "{}";
  EXPECT_TRUE(owed.TakeDue(start + absl::Hours(1)).empty());
  EXPECT_TRUE(std::filesystem::is_empty(folder + "/owed"));
}

TEST(OwedResults, APeerThatMissedTheEndFetchesTheModelWithItsWarnings) {
  const std::string folder = ::testing::TempDir() + "parley_owed_by_peer";
  std::filesystem::remove_all(folder);
  v1::RunConfig config;
  config.set_name("risk-1");
  config.mutable_model()->mutable_logistic();
  config.mutable_gossip()->set_send_result(true);
  OwedResults(folder).Hold(config);
  std::filesystem::create_directories(folder + "/results");
  std::ofstream(FinalModelPath("", folder, "risk-1")) << "its own copy";
  const auto due = OwedResults(folder).TakeDue(absl::UnixEpoch());
  ASSERT_EQ(due.size(), 1U);
  EXPECT_TRUE(due[0].lacks_model);
}

}  // namespace
}  // namespace parley::owed_results_test
