// Runs each cell of the table as the test ROW.RULE. With PARLEY_LOG=1, the
// coordinator's log is printed.
#include <gtest/gtest.h>

#include <cstdlib>
#include <utility>

#include "client/session/hooks.h"
#include "common/base/log.h"
#include "common/config/hooks.h"
#include "common/config/workload.h"
#include "common/report/hooks.h"
#include "common/setup/hooks.h"
#include "common/setup/load.h"
#include "server/algorithms/hooks.h"
#include "tests/rules/table.h"
#include "tests/support/status_matchers.h"

namespace parley::rules {
namespace {

TEST(Table, HasARowForEveryWorkload) {
  std::set<std::string> covered;
  for (const Row& row : AllRows()) {
    // The model that the run would start from does not exist.
    if (row.starts_from != nullptr) continue;
    ASSERT_OK_AND_ASSIGN(
        const v1::RunConfig config,
        LoadRunText(row.run_file, "run.textproto", {"cohort.min=5"}));
    covered.insert(WorkloadOf(config).setting);
  }
  for (const Workload& workload : AllWorkloads()) {
    EXPECT_TRUE(covered.contains(workload.setting))
        << "table.cc has no row for the workload of " << workload.setting;
  }
}

// A layer would treat a missing row as training. An empty row states that.
TEST(Table, EveryLayerHasARowForAModulesWorkload) {
  for (const Workload& workload : HooksOf<RunHooks>().workloads) {
    SCOPED_TRACE(workload.setting);
    EXPECT_TRUE(HooksOf<SessionHooks>().workloads.contains(workload.setting));
    if (!workload.has_model) continue;  // The others are about its rounds.
    EXPECT_TRUE(HooksOf<SetupHooks>().workloads.contains(workload.setting));
    EXPECT_TRUE(HooksOf<ReportHooks>().workloads.contains(workload.setting));
    EXPECT_TRUE(HooksOf<ServerHooks>().programs.contains(workload.setting));
  }
}

TEST(Table, HasEveryCellFilledIn) {
  for (const Row& row : AllRows()) {
    for (const Case& c : CasesOf(row)) {
      EXPECT_TRUE(c.cell.verdict == Cell::kHolds ||
                  (c.cell.verdict != Cell::kUnfilled && *c.cell.reason != '\0'))
          << row.name << "." << c.rule << " lacks a verdict or its reason";
    }
  }
}

class CellTest : public ::testing::Test {
 public:
  explicit CellTest(Case c) : case_(std::move(c)) {}

  void TestBody() override { case_.check(case_); }

 private:
  const Case case_;
};

[[maybe_unused]] const bool kCellsAreRegistered = [] {
  for (const Row& row : AllRows()) {
    for (const Case& c : CasesOf(row)) {
      if (c.cell.verdict == Cell::kNotApplicable) continue;
      ::testing::RegisterTest(row.name, c.rule.c_str(), nullptr, nullptr,
                              __FILE__, __LINE__,
                              [c] { return new CellTest(c); });
    }
  }
  return true;
}();

}  // namespace
}  // namespace parley::rules
