#include "modules/statistics/description/describer.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "modules/statistics/tests/test_sites.h"

namespace parley {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string KeysSentBy(const TestSite& site) {
  std::string keys;
  for (const DescriptionCounts& answer : site.sent) {
    for (const auto& [key, count] : answer.counts) keys += key;
  }
  return keys;
}

const Json& FirstCurve(const Json& description) {
  return description.Find("survival")->Find("curves")->items().at(0);
}

const DescriptionOptions kPooled = {.min_rows = 10, .secure = true};

TEST(DescriberTest, SecureSumShowsWhatIsRareAtEverySite) {
  std::map<std::string, TestSite> sites;
  for (const char* name : {"a", "b", "c", "d"}) {
    sites[name].Add(3, {{"kind", "scarce"}});
    sites[name].Add(20, {{"kind", "usual"}});
  }
  EXPECT_THAT(DescribeTestSites(kPooled, sites).ToString(),
              HasSubstr(R"j(["kind","scarce","12 (13.0%)")j"));
}

TEST(DescriberTest, SecureSumWithholdsSmallTotalsAndTheirGroups) {
  std::map<std::string, TestSite> sites;
  for (const char* name : {"a", "b", "c"}) {
    for (int i = 0; i < 20; ++i) {
      sites[name].Add(
          1, {{"days", "9"}, {"kind", "usual"}, {"x", absl::StrCat(i)}});
    }
    sites[name].Add(5, {{"days", "9"}, {"kind", "second"}, {"x", "1"}});
  }
  sites["a"].Add(5, {{"days", "7"}, {"kind", "scarce"}, {"x", "777"}}, true);
  DescriptionOptions options = kPooled;
  options.table_by = options.by = "kind";
  options.curves = true;
  options.time = "days";
  const std::string result = DescribeTestSites(options, sites).ToString();
  EXPECT_THAT(result, HasSubstr("kind = usual"));
  for (const char* hidden :
       {"scarce", "second", "777", "log_rank", "p_value"}) {
    EXPECT_THAT(result, Not(HasSubstr(absl::StrCat(hidden, "\""))));
  }
}

TEST(DescriberTest, RefusesCurvesFromOtherRowsThanTheTable) {
  TestSite site;
  site.Add(30, {{"days", "9"}}, /*died=*/true);
  DescriptionOptions curves = {.min_rows = 10};
  curves.curves = true;
  curves.time = "days";
  Describer describer =
      Describer::Create(curves,
                        {{"a", NameSiteColumns(curves, site.table).value()}})
          .value();
  absl::Status taken;
  while (taken.ok() && !describer.done()) {
    if (describer.question().step() == v1::DescribeQuestion::CURVES) {
      site.Add(1, {{"days", "9"}});
    }
    taken = describer.Take(
        {{"a", DescribeSite(curves, describer.question(), site.table).value()}},
        {"a"});
  }
  EXPECT_THAT(taken.ToString(), HasSubstr("rows have changed"));
}

TEST(DescriberTest, IdentifiersStayAtTheSiteInASecureSum) {
  std::map<std::string, TestSite> sites;
  for (const char* name : {"a", "b", "c"}) {
    for (int i = 0; i < 30; ++i) {  // Each patient has five visits.
      sites[name].Add(
          5, {{"id", absl::StrCat("secret", i)}, {"note", "none yet"}});
    }
    sites[name].Add(1, {{"id", "secret"}, {"note", "secret"}});
  }
  EXPECT_THAT(DescribeTestSites(kPooled, sites).ToString(),
              HasSubstr("column id has text"));
  EXPECT_THAT(KeysSentBy(sites["a"]), Not(HasSubstr("secret")));
}

TEST(DescriberTest, OwnMinRowsHoldsInASecureSum) {
  std::map<std::string, TestSite> sites;
  for (const char* name : {"a", "b", "strict"}) {
    for (int i = 0; i < 66; ++i) {
      sites[name].Add(
          1, {{"kind", i < 6 ? "scarce" : "usual"}, {"x", absl::StrCat(i)}});
    }
  }
  sites["strict"].min_rows = 7;
  EXPECT_THAT(DescribeTestSites(kPooled, sites).ToString(),
              HasSubstr(R"("scarce","≥12)"));
  EXPECT_THAT(KeysSentBy(sites["strict"]), Not(HasSubstr("scarce")));
  for (const DescriptionCounts& answer : sites["strict"].sent) {
    for (const auto& [key, count] : answer.counts) {
      EXPECT_NE(key[0], static_cast<char>(Counted::kCell));
      if (key[0] != static_cast<char>(Counted::kBin)) continue;
      EXPECT_GE(count, 7);
    }
  }
}

TEST(DescriberTest, QuartilesOfASecureSumAreExactDespiteAnOutlier) {
  std::map<std::string, TestSite> sites;
  for (int i = 0; i < 40; ++i) {
    sites[absl::StrCat(i % 3)].Add(1, {{"x", absl::StrCat(i * 0.1 - 1)}});
  }
  sites["0"].Add(1, {{"x", "999999"}});
  EXPECT_THAT(DescribeTestSites(kPooled, sites).ToString(),
              HasSubstr(R"("1.00 [0.00, 2.00]")"));
}

// The times are close enough to share cells of the grid, and a strict site cuts
// its follow-up short.
TEST(DescriberTest, SurvivalIsWithinItsToleranceOrWithheld) {
  std::mt19937 random(3);
  int given = 0, withheld = 0;
  for (int trial = 0; trial < 12; ++trial) {
    std::map<std::string, TestSite> sites;
    std::vector<std::pair<int, bool>> rows;  // The time, and whether censored.
    const int range = 100 << trial % 6;
    for (int i = 0; i < 300; ++i) {
      const bool strict = i % 10 == 0;
      const auto time =
          10'000 + static_cast<int>(random() % range) / (1 + strict);
      rows.emplace_back(time, random() % 2);
      sites[strict ? "strict" : "other"].Add(1, {{"days", absl::StrCat(time)}},
                                             !rows.back().second);
    }
    sites["strict"].min_rows = trial < 6 ? 0 : 10;
    std::ranges::sort(rows);
    DescriptionOptions options = {
        .min_rows = 10, .curves = true, .time = "days"};
    for (int i = 1; i < 10; ++i)
      options.times.push_back(10'000 + range * i / 10.0);
    const Json description = DescribeTestSites(options, sites);
    for (const Json& step : FirstCurve(description).Find("steps")->items()) {
      double exact = 1;
      for (size_t i = 0; i < rows.size(); ++i) {
        if (rows[i].second || rows[i].first > step.Find("time")->AsDouble()) {
          continue;
        }
        exact *= 1 - 1.0 / static_cast<double>(rows.size() - i);
      }
      const auto found = step.Find("survival")->AsDouble();
      ++(found ? given : withheld);
      EXPECT_NEAR(found.value_or(exact), exact, 0.005) << trial;
    }
  }
  EXPECT_GT(given, 20);
  EXPECT_GT(withheld, 20);
}

// The curve stays near one half from day 1 to day 900, and the rows that the
// strict site withholds decide on which side.
TEST(DescriberTest, MedianOfAFlatCurveNeedsEveryRow) {
  for (const int min_rows : {0, 10}) {
    std::map<std::string, TestSite> sites;
    sites["a"].Add(200, {{"arm", "x"}, {"days", "1"}}, true);
    sites["a"].Add(201, {{"arm", "x"}, {"days", "900"}}, true);
    sites["strict"].Add(2, {{"arm", "x"}, {"days", "1"}}, true);
    sites["strict"].Add(5, {{"arm", "y"}, {"days", "1"}});
    sites["strict"].Add(5, {{"arm", "z"}, {"days", "1"}});
    sites["strict"].min_rows = min_rows;
    const DescriptionOptions options = {.min_rows = 10,
                                        .secure = true,
                                        .curves = true,
                                        .time = "days",
                                        .by = "arm"};
    const Json description = DescribeTestSites(options, sites);
    EXPECT_FALSE(FirstCurve(description).Find("steps")->items().empty());
    EXPECT_EQ(FirstCurve(description).Find("median")->Find("value")->AsDouble(),
              min_rows == 0 ? std::optional(1.0) : std::nullopt);
  }
}

class FollowedSitesTest : public testing::Test {
 protected:
  FollowedSitesTest() {
    for (const char* name : {"a", "b", "c"}) {
      sites_[name].Add(10, {{"days", "1"}});
      sites_[name].Add(10, {{"days", "2"}}, true);
      sites_[name].Add(10, {{"days", "9"}});
    }
  }

  std::map<std::string, TestSite> sites_;
  DescriptionOptions options_ = {
      .min_rows = 10, .curves = true, .time = "days", .times = {5}};
};

TEST_F(FollowedSitesTest, ASiteThatLeavesAfterTheTableIsInNeitherPart) {
  sites_["b"].leaves_after_table = true;
  const Json description = DescribeTestSites(options_, sites_);
  EXPECT_EQ(description.Find("sites")->ToString(), R"(["a","c"])");
  EXPECT_EQ(FirstCurve(description).Find("rows")->AsInt64(), 60);
  EXPECT_EQ(FirstCurve(description)
                .Find("steps")
                ->items()[0]
                .Find("survival")
                ->AsDouble(),
            0.5);
}

TEST(DescriberTest, WeightedSumsAreOfTheSitesThatRemain) {
  std::map<std::string, TestSite> sites;
  for (const char* name : {"a", "b"}) {
    for (int i = 1; i <= 40; ++i) {
      sites[name].Add(
          1, {{"days", absl::StrCat(i)}, {"w", absl::StrCat(1 + i % 3)}},
          i % 2 == 0);
    }
  }
  sites["b"].leaves_after_table = true;
  const DescriptionOptions options = {
      .min_rows = 10, .curves = true, .time = "days", .weights = "w"};
  const std::string with_loss = DescribeTestSites(options, sites).ToString();
  sites.erase("b");
  EXPECT_EQ(with_loss, DescribeTestSites(options, sites).ToString());
}

}  // namespace
}  // namespace parley
