#include <algorithm>
#include <cmath>
#include <random>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/description/site_description.h"
#include "modules/statistics/description/small_cells.h"
#include "modules/statistics/description/value_bins.h"

namespace parley {
namespace {

using ::testing::ElementsAre;

TEST(SmallCellsTest, WithholdsOnlyWhatItMust) {
  const std::vector<bool> all(3, true);
  EXPECT_THAT(ReleasedRows({{3}, {40}, {20}}, all, 10),
              ElementsAre(false, true, false));
  EXPECT_THAT(ReleasedRows({{3}, {7}, {20}}, all, 10),
              ElementsAre(false, false, true));
  EXPECT_THAT(ReleasedRows({{10, 0}, {0, 10}, {20, 20}}, all, 10),
              ElementsAre(true, true, true));
}

TEST(SmallCellsTest, SubtractionYieldsNoSmallCount) {
  std::mt19937 random(1);
  int partly_released = 0;
  for (int trial = 0; trial < 2000; ++trial) {
    std::vector table(2 + random() % 5, std::vector<int64_t>(1 + random() % 3));
    for (auto& row : table) {
      for (int64_t& count : row) count = random() % 3 ? random() % 50 : 0;
    }
    const auto released =
        ReleasedRows(table, std::vector<bool>(table.size(), true), 10);
    if (std::ranges::count(released, true) == 0) continue;
    partly_released += std::ranges::count(released, false) > 0;
    for (size_t column = 0; column < table[0].size(); ++column) {
      int64_t rest = 0;
      for (size_t row = 0; row < table.size(); ++row) {
        const int64_t count = table[row][column];
        if (!released[row]) rest += count;
        ASSERT_TRUE(!released[row] || count == 0 || count >= 10);
      }
      ASSERT_TRUE(rest == 0 || rest >= 10) << trial;
    }
  }
  EXPECT_GT(partly_released, 500);
}

TEST(ValueBinsTest, BinsAreLargeAndBoundTheQuartiles) {
  std::mt19937 random(2);
  int bounded = 0;
  for (int trial = 0; trial < 400; ++trial) {
    std::vector<double> values(10 + random() % 200);
    const int range = 2 << trial % 12;
    const double unit = trial % 5 < 2 ? 1 : std::pow(7.3, trial % 9 - 4);
    const auto offset = range / 3;
    for (double& x : values) {
      x = random() % 4 ? unit * (int(random() % range) - offset) : 0;
    }
    std::ranges::sort(values);
    for (const auto& bins : {BinsByRank(values, 10), BinsOnGrid(values, 10)}) {
      for (const ValueBin& bin : bins) ASSERT_GE(bin.rows, 10);
      for (const double share : {0.25, 0.5, 0.75}) {
        const auto found = QuantileOfBins(bins, std::ssize(values), share);
        if (!found) continue;
        ++bounded;
        const double place = share * (values.size() - 1);
        const double exact =
            std::lerp(values[std::floor(place)], values[std::ceil(place)],
                      place - std::floor(place));
        ASSERT_LE(found->low, exact + 1e-9 * unit) << trial;
        ASSERT_GE(found->high, exact - 1e-9 * unit) << trial;
      }
    }
  }
  EXPECT_GT(bounded, 2000);
}

TEST(ValueBinsTest, ExtremesStayAtTheSite) {
  const auto bins = BinsByRank({-7.5, 1.23, 2.87, 99.1}, 2);
  ASSERT_EQ(bins.size(), 2);
  EXPECT_THAT((std::vector{bins[0].low, bins[0].high, bins[1].high}),
              ElementsAre(-INFINITY, 2, INFINITY));
}

TEST(DescriptionCountsTest, MalformedAnswersAreRefused) {
  v1::DescribeQuestion question;
  question.set_step(v1::DescribeQuestion::KINDS);
  question.set_chunks(10);
  for (const bool secure : {false, true}) {
    const auto decodes = [&](const DescriptionCounts& counts) {
      return DecodeDescription(
                 question, EncodeDescription(question, counts, secure), secure)
          .ok();
    };
    DescriptionCounts good, not_utf8, reversed, with_sums;
    good.Add(Counted::kLevel, 300, 1, 12, "é");
    not_utf8.Add(Counted::kLevel, 0, 0, 12, "\xff");
    reversed.AddBin(0, 1, {2, 1, 12});
    with_sums.sums.resize(1);
    EXPECT_TRUE(decodes(good));
    EXPECT_FALSE(decodes(not_utf8));
    EXPECT_FALSE(decodes(reversed));
    EXPECT_FALSE(decodes(with_sums));
  }
}

TEST(SiteDescriptionTest, MalformedQuestionIsRefused) {
  v1::DescribeQuestion question;
  question.set_step(v1::DescribeQuestion::TABLE);
  EXPECT_FALSE(DescribeSite({}, question, {}).ok());
  question.add_categorical(true);
  EXPECT_TRUE(DescribeSite({}, question, {}).ok());
}

}  // namespace
}  // namespace parley
