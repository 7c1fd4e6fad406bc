#include "modules/tables/survey/magnitudes.h"

#include "modules/tables/answers/declarations.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley::magnitudes_test {
namespace {

class MagnitudesTest : public SurveyedSites {};

TEST_F(MagnitudesTest, AnOutcomeIsMeasuredOnlyOnEnoughRowsThatAreNotZero) {
  std::string csv = "x,y\n";
  for (int i = 1; i <= 60; ++i)
    absl::StrAppend(&csv, i, ",", i <= 15 ? i : 0, "\n");
  const std::string spec = AddSite(csv);
  const v1::RunConfig config = Load("model { linear_regression {} }");
  for (const int64_t min_rows : {15, 16}) {
    Declarations site({.threshold = {.min_rows = min_rows}});
    ASSERT_OK_AND_ASSIGN(const v1::DataSummary summary,
                         SummarizeOwn(spec, config, &site));
    EXPECT_EQ(summary.has_outcome_size(), min_rows == 15);
    EXPECT_EQ(summary.outcome_size(),
              min_rows == 15 ? 6 : 0);  // The median is 8.
  }
}

}  // namespace
}  // namespace parley::magnitudes_test
