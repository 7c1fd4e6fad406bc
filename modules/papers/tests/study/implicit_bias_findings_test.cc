// Synthetic results, of which the right sentence is known.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "modules/papers/study/implicit_bias/findings.h"
#include "modules/papers/study/implicit_bias/paper_claims.h"

namespace parley::implicit_bias {
namespace {

using ::testing::HasSubstr;
using Numbers = std::map<std::string, std::vector<double>>;

Arm ArmWith(Numbers numbers, int steps = 16) {
  Arm arm = {
      {},
      numbers.contains("distance") ? Limit::kInterpolator : Limit::kMaxMargin,
      "Local-GD",
      "L = " + std::to_string(steps)};
  arm.point.kind = Algorithm::kLocalGd;
  arm.point.local_steps = steps;
  arm.cells.resize(numbers.begin()->second.size());
  arm.numbers = std::move(numbers);
  arm.numbers["round"].assign(arm.cells.size(), 1000);
  arm.numbers["t"].assign(arm.cells.size(), 8000);
  return arm;
}

Sentence Found(const char* claim, Numbers numbers) {
  const Arm arm = ArmWith(std::move(numbers));
  return FindingOf(&arm, absl::MakeConstSpan(&arm, 1), claim);
}

TEST(LocalGdFindingsTest, AClaimIsJudgedByItsLeastFavourableArm) {
  std::map<std::string, StudyResults> results;
  const auto with = [&results](const std::vector<double>& ratios) {
    results["separable"].arms.push_back(ArmWith({{"tenth_ratio", ratios}}));
    return PaperClaims(results)[0].verdict;
  };
  EXPECT_EQ(PaperClaims(results)[0].verdict, Claim::kNotMeasured);
  EXPECT_EQ(with({0.7, 0.71, 0.72}), Claim::kSupported);
  EXPECT_EQ(with({0.5, 1, 2}), Claim::kInconclusive);
  EXPECT_EQ(with({1.1, 1.11, 1.12}), Claim::kContradicted);
  EXPECT_EQ(with({0.7, 0.71, 0.72}), Claim::kContradicted);
  results["separable"].cells.emplace_back().state.kind = CellState::kFailed;
  EXPECT_EQ(PaperClaims(results)[0].verdict, Claim::kNotMeasured);
}

TEST(LocalGdFindingsTest, ASlopeIsToldWithItsChange) {
  const std::string words =
      Found("slope", {{"slope", {0.49}}, {"slope_change", {-0.145}}}).words;
  for (const char* fact :
       {"Local-GD, 16 local steps (1 seed): ", "the rate is 0.49.",
        "last 90 % of the rounds", "change of -0.145 ", "still falling"}) {
    EXPECT_THAT(words, HasSubstr(fact));
  }
  const auto trend = [](const std::vector<double>& change) {
    return Found("slope",
                 {{"slope", {0.4, 0.5, 0.6}}, {"slope_change", change}})
        .condition;
  };
  EXPECT_EQ(trend({-0.1, -0.12, -0.14}), "still falling");
  EXPECT_EQ(trend({0.1, 0.12, 0.14}), "still rising");
  EXPECT_EQ(trend({-0.002, 0, 0.002}), "settled");
  EXPECT_EQ(trend({-0.2, 0, 0.2}), "not to be told");
  EXPECT_EQ(ConditionLabel(trend({-0.2, 0, 0.2})), "inconclusive");
  EXPECT_EQ(Found("slope", {{"slope", {0.5}}}).condition, "one decade");
  EXPECT_EQ(Found("slope", {{"gap", {0.5}}}).words, "");
}

TEST(LocalGdFindingsTest, TheLimitIsTestedOnlyWhereItCanBeReached) {
  const auto limit = [](double excess, double spans, double remainder) {
    return Found("limit slope",
                 {{"limit_slope", {0.482, 0.482, 0.482}},
                  {"slope_excess", {excess - 0.01, excess, excess + 0.01}},
                  {"spans_rows", {1, 1, spans}},
                  {"next_margin", {1.002, 1.5, 2}},
                  {"remainder", {0, 0, remainder}}});
  };
  EXPECT_EQ(limit(0.07, 0, 0.8).condition, "out of reach");
  EXPECT_THAT(limit(0.07, 0, 0.8).words, HasSubstr("margin 1 + 0.002 to 2;"));
  EXPECT_THAT(limit(0.07, 0, 0).words,
              HasSubstr("predicted rate is 0.07 [0.0452, 0.0948]."));
  EXPECT_THAT(limit(0.07, 0, 0).words, HasSubstr("differs significantly"));
  EXPECT_EQ(limit(-0.07, 1, 0).condition, "excludes it");
  EXPECT_EQ(limit(-0.07, 0, 0).condition, "consistent");  // with a bound
  EXPECT_EQ(limit(0.01, 1, 0).condition, "consistent");
}

TEST(LocalGdFindingsTest, AGapHasSettledOnlyIfItHasInEverySeed) {
  const auto rounds = [](double one, double other) {
    return Found("rounds",
                 {{"gap", {0.1, 0.2}}, {"tenth_ratio", {one, other}}});
  };
  EXPECT_EQ(rounds(0.99, 1.01).condition, "settled");
  EXPECT_THAT(rounds(0.97, 1).words,
              HasSubstr("still falling in 1 of the seeds"));
  EXPECT_EQ(rounds(1.1, 1).condition, "rising");
  EXPECT_EQ(rounds(0.5, 2).condition, "still moving");
  EXPECT_EQ(
      Found("rounds",
            {{"distance", {0.1}}, {"tenth_ratio", {0.5}}, {"half_ratio", {1}}})
          .condition,
      "settled since K/2");
}

TEST(LocalGdFindingsTest, CentralizedDescentHasANumberOfItsOwn) {
  EXPECT_THAT(Found("end", {{"gap", {0.142}},
                            {"centralized_steps_reference_gap", {0.105}},
                            {"centralized_steps_gap", {0.06}}})
                  .words,
              ::testing::ContainsRegex("is 0\\.142\\. .*centralized gradient.* "
                                       "0\\.105\\. .*between.* 0\\.06\\."));
  EXPECT_THAT(Found("end", {{"distance", {2e-14, 0}}}).words,
              HasSubstr("is below 1e-13 in every seed"));
  EXPECT_EQ(Found("end", {{"distance", {1e-16, 1e-8}}}).condition, "apart");
}

TEST(LocalGdFindingsTest, AFormulaComesWithItsValidity) {
  const auto bias = [](double error, double reach, double moved) {
    return Found("bias", {{"bias_error", {error}},
                          {"reach", {reach}},
                          {"half_ratio", {moved}}})
        .condition;
  };
  EXPECT_EQ(bias(0.03, 0.1, 1), "holds");
  EXPECT_EQ(bias(3.9, 8, 1), "does not apply");
  EXPECT_EQ(bias(0.9, 0.1, 0.5), "not converged");
  EXPECT_EQ(bias(0.2, 0.5, 1), "is off");
  // A long run is not called too short.
  EXPECT_EQ(
      Found("loss", {{"loss_product", {25.8}}, {"time", {1e5}}}).condition,
      "not near 1");
}

TEST(LocalGdFindingsTest, ArmsArePairedBySeed) {
  const auto against = [](const std::vector<double>& gaps) {
    const Arm arms[] = {ArmWith({{"gap", {0.01, 0.1, 1}}}, 1),
                        ArmWith({{"gap", gaps}})};
    return FindingOf(Foremost(arms), arms, "local steps").condition;
  };
  EXPECT_EQ(against({0.009, 0.091, 0.89}), "nearer");
  EXPECT_EQ(against({0.011, 0.111, 1.09}), "farther");
  EXPECT_EQ(against({0.01, 0.1001, 0.999}), "alike");
  EXPECT_EQ(against({0.02, 0.1, 0.5}), "not to be told");
  EXPECT_EQ(against({kNoNumber, kNoNumber, 0.5}), "one seed");
  EXPECT_EQ(against({0, 0.1, 0.5}), "");
}

}  // namespace
}  // namespace parley::implicit_bias
