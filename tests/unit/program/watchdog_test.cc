#include "server/program/watchdog.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <ctime>
#include <future>

#include "tests/support/status_matchers.h"

namespace parley::watchdog_test {
namespace {

// Uses the processor until this thread's clock shows it, and then ticks.
absl::Status ComputeAndTick(Watchdog& watchdog) {
  const auto used = [] {
    timespec time = {};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return absl::DurationFromTimespec(time);
  };
  for (const absl::Duration before = used(); used() == before;) {
  }
  return watchdog.Tick(absl::Seconds(1));
}

TEST(Watchdog, BriefWorkMustEndEvenIfItComputes) {
  Watchdog watchdog(absl::Seconds(2));
  {
    const Watchdog::Scope scope(&watchdog, Watchdog::kBrief, "the loop");
    EXPECT_OK(ComputeAndTick(watchdog));
    EXPECT_TRUE(absl::IsDeadlineExceeded(ComputeAndTick(watchdog)));
  }
  EXPECT_OK(watchdog.Tick(absl::Hours(1)));
}

TEST(Watchdog, LongWorkMayWaitOnlyForAnEarlierComputation) {
  Watchdog watchdog(absl::Seconds(2));
  std::promise<void> begun, released;
  WatchedPool pool(1, &watchdog, Watchdog::kLong, "the waiter");
  pool.Post([&] {
    begun.set_value();
    released.get_future().wait();
  });
  begun.get_future().wait();
  {
    const Watchdog::Scope helper(&watchdog, Watchdog::kLong, "a helper");
    for (int i = 0; i < 20; ++i) EXPECT_OK(ComputeAndTick(watchdog));
  }
  absl::Status status;
  while (status.ok()) {
    const Watchdog::Scope later(&watchdog, Watchdog::kLong, "another run");
    status = ComputeAndTick(watchdog);
  }
  EXPECT_THAT(status.ToString(), ::testing::HasSubstr("the waiter"));
  released.set_value();
}

}  // namespace
}  // namespace parley::watchdog_test
