#include "modules/papers/curvature/probe_rows.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/setup/build.h"
#include "common/setup/load.h"

namespace parley {
namespace {

v1::RunConfig RunAsking(const std::string& asked) {
  return LoadRunText(R"(
model { linear_regression {} }
data { train { regression { rows: 40 features: 3 } } held_out: 0.25
       test { regression { rows: 50 features: 3 } } partition { parts: 2 } }
local { gd {} step_size { initial: 0.1 } } gossip {} stop { rounds: 3 }
diagnostics { average_direction { )" +
                         asked + "} }",
                     "x.textproto")
      .value();
}

template <typename T>
std::vector<double> TargetsOf(const Dataset<T>& rows) {
  return {rows.targets().begin(), rows.targets().end()};
}

TEST(ProbeRowsTest, AreDrawnFromTheTestSetUnlessThereIsAProbe) {
  const auto all = TargetsOf(*LoadTest<float>(RunAsking("")));
  EXPECT_EQ(TargetsOf(*LoadProbeRows(RunAsking(""))), all);
  const auto some = TargetsOf(*LoadProbeRows(RunAsking("rows: 10")));
  ASSERT_EQ(some.size(), 10);
  EXPECT_THAT(some, testing::IsSubsetOf(all));
  EXPECT_NE(some.back(), all[9]);
  EXPECT_EQ(
      LoadProbeRows(RunAsking("probe { regression { rows: 7 features: 3 } }"))
          ->rows(),
      7);
}

TEST(ProbeRowsTest, OfTheTrainingSetAreThoseThatPeersTrainOn) {
  const v1::RunConfig run =
      RunAsking("probe { regression { rows: 40 features: 3 } }");
  const auto found = TargetsOf(*LoadProbeRows(run));
  EXPECT_EQ(found.size(), 30);
  for (const int part : {0, 1}) {
    EXPECT_THAT(found, testing::IsSupersetOf(
                           TargetsOf(LoadPart<float>(run, part)->train)));
  }
}

}  // namespace
}  // namespace parley
