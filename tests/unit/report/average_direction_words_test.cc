#include "common/report/average_direction_words.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/report/disagreement_view.h"
#include "common/report/measured_peers.h"
#include "common/report/metrics_log.h"

namespace parley {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

AverageDirectionReport TwoPeers() {
  return {.numbers = {{"rows", 50},
                      {"loss", 0.5},
                      {"accuracy", 0.9},
                      {"consensus", 4},
                      {"gap_peers", 0.1},
                      {"gap_hessian", 0.09},
                      {"gradient_norm", 2},
                      {"gradient_shift", 0.5}},
          .layers = {{"w", {{"consensus", 1}, {"squared_norm", 64}}},
                     {"b", {{"consensus", 3}, {"squared_norm", 36}}}},
          .peers = {{"p", {{"accuracy", 0.8}}}, {"q", {{"accuracy", 0.7}}}}};
}

std::string WordsWith(const std::map<std::string, double>& numbers) {
  AverageDirectionReport report = TwoPeers();
  for (const auto& [name, value] : numbers) report.numbers[name] = value;
  std::string text;
  for (const Finding& finding : FindingsOf(report)) text += finding.sentence;
  return text;
}

TEST(AverageDirectionWordsTest, TellWhatWasMeasuredAndNothingElse) {
  EXPECT_THAT(
      WordsWith({}),
      testing::AllOf(HasSubstr("90.0 %; the individual models have accuracies "
                               "of 70.0 to 80.0 %"),
                     HasSubstr("distance of 2 from the average model (20 %"),
                     HasSubstr("most in b (75 %"),
                     HasSubstr("by 25 % of the latter's norm."),
                     Not(HasSubstr("nan")), Not(HasSubstr("random noise")),
                     Not(HasSubstr("curvature of the loss"))));
  EXPECT_THAT(
      WordsWith({{"hessian_trace", 1234.4}, {"hessian_trace_error", 7}}),
      HasSubstr("1234 ± 7 summed over all directions."));
  EXPECT_TRUE(FindingsOf({}).empty());
}

TEST(AverageDirectionWordsTest, SayWhereTheTheoryHoldsAndWhereItDoesNot) {
  EXPECT_THAT(WordsWith({}), HasSubstr("which is close"));
  EXPECT_THAT(WordsWith({{"gap_hessian", 0.07}}), HasSubstr("which is off"));
  EXPECT_THAT(WordsWith({{"gap_peers", -0.1}}), HasSubstr("is 0.1 below"));
  EXPECT_THAT(
      WordsWith({{"gradient_residual", 0.05}, {"residual_order", 2}}),
      HasSubstr(
          "to within 10 %. That error is 4 times smaller if the models are "
          "moved halfway"));
  EXPECT_THAT(WordsWith({{"gradient_residual", 0.4}}),
              HasSubstr("this difference poorly"));
  EXPECT_THAT(WordsWith({{"gradient_shift", 1e-15}}),
              HasSubstr("does not change the direction"));
  EXPECT_THAT(
      WordsWith({{"consensus", 1e-14}}),
      testing::AllOf(HasSubstr("the same model"), Not(HasSubstr("curvature"))));
}

TEST(AverageDirectionReportTest, ComesBackFromAMessageAndFromALine) {
  RoundReport round;
  round.average_direction = FromMessage(ToMessage(TwoPeers()));
  EXPECT_TRUE(FromJsonLine(ToJsonLine(round))->average_direction == TwoPeers());
}

TEST(DisagreementViewTest, ChartsSoManyNamesWhateverAPeerTells) {
  DisagreementView view;
  const auto first = view.Add(1, TwoPeers());
  EXPECT_EQ(first.at("peers/layer/b"), 3);
  size_t names = first.size();
  for (int round = 2; round < 200; ++round) {
    names += view.Add(round, {.numbers = {{absl::StrCat(round), 1}}}).size();
  }
  EXPECT_EQ(names, DisagreementView::kMostNames);
}

}  // namespace
}  // namespace parley
