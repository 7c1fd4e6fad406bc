// Runs that end with the command to resume them, instead of waiting for ever.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/algorithms/cohort_selector.h"
#include "server/round/round_context.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley::stall_test {
namespace {

using ::testing::HasSubstr;

// Plays ten minutes in which two of three clients always fail.
std::optional<effect::EndRun> EndWithFailingClients(v1::Cohort::TooFew rule) {
  v1::RunConfig config = SmallRun(3);
  config.mutable_cohort()->set_too_few(rule);
  config.mutable_limits()->set_unfit_seconds(300);
  RoundWorld world(config);
  for (const char* name : {"a", "b", "c"}) world.Join(name);
  world.Answer("a");
  for (int seconds = 0; seconds < 600 && !world.end; seconds += 5) {
    for (const char* name : {"b", "c"}) world.Fail(name, "no such file");
    world.Advance(absl::Seconds(5), {"a", "b", "c"});
    EXPECT_TRUE(seconds >= 300 || !world.end);
  }
  return world.end;
}

TEST(Stall, ClientsThatKeepFailingEndTheRun) {
  const auto end = EndWithFailingClients(v1::Cohort::TOO_FEW_UNSPECIFIED);
  ASSERT_TRUE(end);
  EXPECT_EQ(end->state, v1::FAILED);
  EXPECT_THAT(end->reason, HasSubstr("no such file"));
  EXPECT_FALSE(EndWithFailingClients(v1::Cohort::WAIT));
}

TEST(Stall, DivergenceAtMostClientsEndsTheRunWithinMinutes) {
  v1::RunConfig config = SmallRun(3);
  config.mutable_cohort()->clear_too_few();
  RoundWorld world(config);
  for (const char* name : {"a", "b", "c"}) world.Join(name);
  world.Answer("a");
  for (int seconds = 0; seconds < 300 && !world.end; seconds += 5) {
    for (const char* name : {"b", "c"}) {
      world.Fail(name, "reworded", v1::Cause::DIVERGED);
    }
    world.Advance(absl::Seconds(5), {"a", "b", "c"});
  }
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.end->reason, HasSubstr("reworded"));
  EXPECT_EQ(world.end->cause, v1::Cause::DIVERGED);
}

TEST(Stall, OnlyDivergencesCountAsTheTriesOfANeededSite) {
  v1::RunConfig config = SmallRun(2);
  config.mutable_cohort()->clear_too_few();
  config.mutable_data()->clear_train();
  RoundWorld world(config);
  for (const char* name : {"a", "b"}) world.Join(name);
  world.Answer("a");
  const auto fail = [&world](v1::Cause::Code cause) {
    world.Fail("b", "it failed", cause);
    const int tasks = world.client("b").tasks;
    for (int i = 0; i < 60 && !world.end; ++i) {
      if (world.client("b").tasks > tasks) break;
      world.Advance(absl::Seconds(1), {"a", "b"});
    }
  };
  for (int i = 0; i < 2; ++i) fail(v1::Cause::OTHER);
  for (int i = 0; i < 2; ++i) fail(v1::Cause::DIVERGED);
  EXPECT_FALSE(world.end);
  fail(v1::Cause::DIVERGED);
  EXPECT_TRUE(world.end);
}

TEST(Stall, ASlowClientThatWorksIsWaitedFor) {
  RoundWorld world(SmallRun(2));
  for (const char* name : {"a", "b"}) world.Join(name);
  world.Answer("a");
  world.Advance(absl::Hours(2), {"a", "b"});
  EXPECT_FALSE(world.Said("no progress"));
  EXPECT_FALSE(world.status->blocked());
  EXPECT_EQ(world.client("b").tasks, 1);
}

TEST(Stall, AnIdleClientGetsItsTaskAgainAndThenTheRunStepsAside) {
  v1::RunConfig config = SmallRun(2);
  config.mutable_limits()->set_unfit_seconds(600);
  RoundWorld world(config);
  world.works = false;
  for (const char* name : {"a", "b"}) world.Join(name);
  world.Answer("a");
  bool has_stepped_aside = false;
  for (int seconds = 0; seconds < 900 && !world.end; ++seconds) {
    if (world.client("b").session == 0) world.Join("b");
    world.Advance(absl::Seconds(1), {"a", "b"});
    has_stepped_aside |= world.status->blocked();
  }
  EXPECT_TRUE(world.Said("no progress for"));
  EXPECT_GT(world.client("b").tasks, 1);
  EXPECT_TRUE(has_stepped_aside);
  ASSERT_TRUE(world.end);
  EXPECT_EQ(world.end->state, v1::FAILED);
  EXPECT_THAT(world.end->reason, HasSubstr("b (training)"));
}

TEST(Stall, TheCommandForANewRunGivesAValidCohort) {
  RoundMachineOptions options;
  options.folder = "out";
  options.config = SmallRun(5);
  options.config.mutable_cohort()->set_min_to_continue(5);
  options.config.mutable_aggregation()->mutable_fed_buff()->set_size(2);
  RoundContext context(options, {});
  context.requirements = RequirementsOf(options.config);
  EXPECT_THAT(HowToStartAnew(context, 2),
              HasSubstr("--set cohort.min=2 --set cohort.min_to_continue=2 "));
}

TEST(Stall, AnUpdateThatNeverFitsEndsTheRun) {
  RoundWorld world(SmallRun(2));
  for (const char* name : {"a", "b"}) world.Join(name);
  const std::string first = world.records[0].round_opened().cohort(0).client();
  for (int attempt = 0; attempt < 8; ++attempt) {
    ASSERT_FALSE(world.end);
    world.Ready(first);
    world.End(world.OpenUpload(first), absl::ResourceExhaustedError("full"));
    if (!world.end) world.Advance(absl::Seconds(31), {"a", "b"});
  }
  ASSERT_TRUE(world.end);
  EXPECT_THAT(world.end->reason, HasSubstr("limits.staging_disk_bytes"));
}

}  // namespace
}  // namespace parley::stall_test
