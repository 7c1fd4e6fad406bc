#include "server/algorithms/sums/sum_series.h"

#include <vector>

#include "tests/support/status_matchers.h"

namespace parley::sum_series_test {
namespace {

struct RefusingProtocol final : SumProtocol {
  bool done() const override { return false; }
  SumQuestion Question() const override { return {.words = words}; }
  absl::Status Check(const v1::UpdateReady&) const override {
    return absl::InvalidArgumentError("refused");
  }
  absl::Status Take(SiteSum) override { return absl::OkStatus(); }

  int64_t words = 0;
};

TEST(SumSeriesTest, AdoptsOnlyATotalOfTheSizeThatItHasAskedFor) {
  RefusingProtocol protocol;
  SumSeries series(&protocol, {});
  for (const int64_t words : {2, 0, 1, 3}) {
    protocol.words = words;
    step::RunPhase phase;
    series.AddQuestion(phase);
    Tally total;
    EXPECT_FALSE(phase.accumulator->MaybeAdopt(total));
    total.SetCounts(kSumsEntry, {4, 5});
    EXPECT_EQ(phase.accumulator->MaybeAdopt(total), words == 2);
    v1::UpdateReady answer;
    ASSERT_EQ(phase.check(answer).ok(), words == 2);
    if (words != 2) continue;
    ASSERT_OK(phase.accumulator->Accumulate(answer));
    ASSERT_OK_AND_ASSIGN(const SiteSum sum, series.Close({}, v1::TRAIN, ""));
    EXPECT_EQ(sum.tally.Counts(kSumsEntry), (std::vector<int64_t>{4, 5}));
  }
}

}  // namespace
}  // namespace parley::sum_series_test
