#include "common/base/inflow.h"

#include <gtest/gtest.h>

#include "common/base/log_budget.h"
#include "tests/support/manual_executor.h"

namespace parley {
namespace {

constexpr size_t kMost = Inflow::kMostWaiting;

TEST(InflowTest, BoundsWhatWaits) {
  ManualExecutor executor;
  Sequence sequence(&executor);
  int done = 0, dropped = 0;
  Inflow inflow;
  const auto take = [&](size_t bytes) {
    dropped += !inflow.Take(sequence, bytes, [&done] { ++done; });
  };
  for (int i = 0; i < 100; ++i) {  // as fast as it is done with
    take(kMost + 1);
    executor.RunAll();
  }
  EXPECT_EQ(done, 100);
  take(kMost);
  take(1);
  take(1);
  take(1);  // over it, which is told once
  take(1);
  executor.RunAll();
  take(1);
  executor.RunAll();
  EXPECT_EQ(done, 102);
  EXPECT_EQ(dropped, 1);
}

TEST(LogBudgetTest, IsThatOfAMinute) {
  LogBudget budget;
  const absl::Time begin = absl::UnixEpoch();
  std::string last;
  int said = 0;
  for (int i = 0; i < 10 * LogBudget::kLinesAMinute; ++i) {
    std::string line = "x";
    if (!budget.Take(begin + absl::Milliseconds(i / 10), &line)) continue;
    ++said;
    last = line;
  }
  EXPECT_EQ(said, LogBudget::kLinesAMinute);
  EXPECT_EQ(last, "x; suppressing further log lines for up to a minute");
  EXPECT_TRUE(budget.Take(begin + absl::Minutes(1), &last));
}

}  // namespace
}  // namespace parley
