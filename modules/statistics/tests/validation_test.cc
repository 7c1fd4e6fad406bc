// What a validation withholds. modules/statistics/tests/validation_test.py
// compares its values with R.
#include <cstdint>
#include <random>
#include <set>
#include <vector>

#include "gtest/gtest.h"
#include "modules/statistics/fit/likelihood.h"
#include "modules/statistics/validation/validation_result.h"
#include "modules/statistics/validation/validation_site.h"

namespace parley {
namespace {

v1::Validation WithThresholds() {
  v1::Validation settings;
  for (const double threshold : {0.02, 0.5}) settings.add_thresholds(threshold);
  return settings;
}

ValidationSite SiteWithRisks(int seed) {
  std::mt19937 random(seed);
  std::vector<PredictedRow> rows = {{0.01, 1}};
  while (rows.size() < 150) {
    const double risk = static_cast<double>(5 + random() % 90) / 100;
    rows.push_back(
        {risk, static_cast<double>(random() % 100) < 100 * risk ? 1.0 : 0.0});
  }
  return *ValidationSite::Create(WithThresholds(), rows);
}

TEST(Validation, NoEdgeSplitsASitesGroups) {
  for (int seed = 0; seed < 10; ++seed) {
    const ValidationSite site = SiteWithRisks(seed);
    const auto below = [&site](double edge, int64_t min_rows) {
      v1::ValidationQuestion question;
      for (const double x : {-HUGE_VAL, edge, HUGE_VAL})
        question.add_bin_edges(x);
      return site.Answer(question, min_rows)->bins[0].rows;
    };
    for (int i = 0; i < 100; ++i) {
      const double rows = below((i + 1) / 100.0, 10) - below(i / 100.0, 10);
      EXPECT_TRUE(rows == 0 || rows >= 10) << rows;
    }
    EXPECT_EQ(below(0.5, 10), below(0.5, 1));
  }
}

TEST(Validation, ResultOfExactBinsSetsNoSmallGroupApart) {
  for (int seed = 0; seed < 10; ++seed) {
    const ValidationSite site = SiteWithRisks(seed);
    Validator validator(WithThresholds(), 10);
    while (!validator.done())
      ASSERT_TRUE(validator.Take(*site.Answer(validator.question(), 1)).ok());
    const Json result = ValidationResult(validator, {});
    EXPECT_EQ(result.Find("thresholds")->items().size(), 1);
    const std::vector<double>& groups = validator.histogram()->group_edges();
    std::set<double> edges(groups.begin(), groups.end());
    for (const char* curve : {"thresholds", "roc", "decision"}) {
      for (const Json& point : result.Find(curve)->items())
        edges.insert(*point.Find("threshold")->AsDouble());
    }
    ASSERT_GT(edges.size(), 10);
    v1::ValidationQuestion question;
    question.mutable_bin_edges()->Add(edges.begin(), edges.end());
    const ValidationSums between = *site.Answer(question, 1);
    for (const PredictionBin& bin : between.bins)
      EXPECT_TRUE(bin.rows == 0 || bin.rows >= 10) << bin.rows;
  }
}

TEST(Validation, PooledRunsDifferByWholeBlocks) {
  const ValidationSite site = SiteWithRisks(1);
  std::set<double> positives;
  for (int i = 20; i < 80; ++i) {
    v1::Validation settings;
    settings.add_thresholds(i / 100.3);
    Validator validator(settings, 10 + i % 3);
    validator.FixBlocks(10);
    while (!validator.done())
      ASSERT_TRUE(validator.Take(*site.Answer(validator.question(), 1)).ok());
    const Json result = ValidationResult(validator, {});
    const Json& point = result.Find("thresholds")->items().at(0);
    const double used = *point.Find("threshold")->AsDouble();
    // Whether it stays would otherwise reveal where single predictions lie.
    EXPECT_NE(result.ToString().find("was moved"), std::string::npos);
    v1::ValidationQuestion exact;
    for (const double x : {-HUGE_VAL, used, HUGE_VAL}) exact.add_bin_edges(x);
    const double rows = site.Answer(exact, 1)->bins[1].rows;
    EXPECT_EQ(point.Find("positive_rows")->AsDouble(), rows);
    positives.insert(rows);
  }
  ASSERT_GT(positives.size(), 4);
  for (const double rows : positives)
    EXPECT_EQ(positives.upper_bound(rows), positives.lower_bound(rows + 10));
}

TEST(Validation, MergedCalibrationGroupsCauseACaution) {
  for (const bool merges : {false, true}) {
    Validator validator({}, 1);
    while (!validator.done()) {
      ValidationSums sums = *SiteWithRisks(1).Answer(validator.question(), 1);
      if (merges && !sums.groups.empty())
        sums.groups[1].Add(std::exchange(sums.groups[2], {}));
      ASSERT_TRUE(validator.Take(sums).ok());
    }
    EXPECT_EQ(
        ValidationResult(validator, {}).ToString().find("groups overlap") !=
            std::string::npos,
        merges);
  }
}

TEST(Baselines, AMergedHazardHidesASmallChangeInOneWeight) {
  const auto hazard = [](double weight, bool merged) {
    FitShape shape = {.family = Family::kCox, .features = 1, .weights = true};
    shape.horizons = {2.5};
    const double values[] = {0, 1, weight, 0, 2, 1, 0, 3, 1, 0, 4, 1},
                 events[] = {1, 1, 0, 0};
    const Batch<double> rows = {
        .rows = 4, .features = 3, .dense = values, .target = events};
    const BaselineSums sums =
        Likelihood(shape, rows)
            .Baselines({0.0}, {{0, {0, 1, 2, 3}, {merged}, {{0, 1}, {2, 3}}}})
            .at(0)[0];
    return sums[BaselineSums::kRisk] / sums[BaselineSums::kExposure];
  };
  EXPECT_GT(hazard(1.02, false), hazard(1, false) + 1e-3);
  EXPECT_NEAR(hazard(1.02, true), hazard(1, true), 1e-12);
}

TEST(Validation, OneOutcomeHasNoAucAndNoSlope) {
  const auto site = ValidationSite::Create({}, {{0.2, 0}, {0.4, 0}});
  Validator validator({}, 1);
  while (!validator.done())
    ASSERT_TRUE(validator.Take(*site->Answer(validator.question(), 1)).ok());
  const v1::SiteValidation measures = validator.Measures();
  EXPECT_EQ(FindMeasure(measures, "auc"), nullptr);
  EXPECT_EQ(FindMeasure(measures, "slope"), nullptr);
  EXPECT_DOUBLE_EQ(FindMeasure(measures, "brier")->estimate(), 0.1);
}

}  // namespace

}  // namespace parley
