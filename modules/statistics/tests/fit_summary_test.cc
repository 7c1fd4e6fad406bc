#include "modules/statistics/fit/fit_summary.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

AnsweredFit CoxWithAllAnalyses() {
  AnsweredFit answered;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(
      R"(format: 1 model: "cox" time: "days" rows: 90 sites: ["a", "b", "c"]
         robust: true weights: "w" by_site: true hazards_time_scale: "log"
         terms {
           name: "age" r_name: "age" coefficient: 0.5 standard_error: 0.25
           covariance: 0.0625 model_standard_error: 0.2
           by_site { site: "a" rows: 40 coefficient: 1 standard_error: 0.5
                     weight: 0.25 }
           by_site { site: "b" rows: 45 standard_error: 0.25 weight: 0.75 }
           by_site { site: "c" rows: 5 failure: "no events" }
           meta_analysis { sites: 2 coefficient: 0.25 standard_error: 0.5
                           tau_squared: 0.3 i_squared: 0.69 q: 3.2
                           q_p_value: 0.07 } }
         term_tests { term: "age" degrees: 1 statistic: 3.9 p_value: 0.048 }
         hazards_tests { term: "GLOBAL" failure: "singular" })",
      &answered.fit));
  answered.provenance.set_outcome("died");
  answered.provenance.mutable_flow()->set_used(90);
  return answered;
}

TEST(FitSummaryTest, PrintsEveryFurtherAnalysis) {
  const FitSummary summary = SummarizeFit(CoxWithAllAnalyses(), 0.95);
  EXPECT_EQ(summary.heading[0],
            "Cox regression of died, time: days, weights: w");
  EXPECT_THAT(summary.notes, Contains(HasSubstr("stratified by site")));
  EXPECT_THAT(summary.notes, Contains(HasSubstr("robust")));
  ASSERT_EQ(summary.sections.size(), 3);
  EXPECT_THAT(summary.sections[0].table[1],
              ElementsAre("age", "1", "3.90", "0.0480"));
  EXPECT_THAT(summary.sections[1].table[1],
              ElementsAre("GLOBAL", "no result: singular"));
  const SummarySection& sites = summary.sections[2];
  EXPECT_THAT(sites.table[1], ElementsAre("a", "40", "1.000", "0.5000", "2.72",
                                          "1.02 to 7.24", "0.0455", "25.0 %"));
  EXPECT_THAT(sites.table[3], ElementsAre("c", "no estimate: no events"));
  EXPECT_THAT(sites.table[4], Contains("0.482 to 3.42"));
  EXPECT_THAT(sites.note, HasSubstr("I² = 69 %"));

  std::vector<std::string> analyses;
  for (const Json& record : summary.records.items()) {
    analyses.push_back(*record.Find("analysis")->AsString());
  }
  EXPECT_THAT(analyses, ElementsAre("pooled", "term_test", "hazards_test",
                                    "site", "site", "site", "meta_analysis"));
}

TEST(FitSummaryTest, AReportGivesTheSameSummaryAsTheFolder) {
  const AnsweredFit answered = CoxWithAllAnalyses();
  ASSERT_OK_AND_ASSIGN(const AnsweredFit read,
                       FitOfSummary(SummarizeFit(answered, 0.95).json));
  const std::string json = SummarizeFit(answered, 0.9).json.ToString();
  EXPECT_THAT(json, HasSubstr(R"("covariance":[[0.0625]])"));
  EXPECT_EQ(SummarizeFit(read, 0.9).json.ToString(), json);
}

TEST(FitSummaryTest, ReadsTheReportOfAnEarlierRelease) {
  ASSERT_OK_AND_ASSIGN(
      const AnsweredFit read,
      FitOfSummary(*Json::Parse(
          R"({"format":1,"model":"logistic","target":"ill","rows":5,"terms":
              [{"name":"age","coefficient":1,"standard_error":1}]})")));
  const FitSummary summary = SummarizeFit(read, 0.95);
  EXPECT_THAT(summary.provenance, Contains("Outcome: ill"));
  EXPECT_THAT(summary.provenance, Contains(HasSubstr("Rows: not counted")));
  EXPECT_TRUE(summary.json.Find("covariance")->is_null());
}

TEST(FitSummaryTest, RefusesADamagedSummary) {
  for (const auto& [members, reason] :
       {std::pair(R"("model":"probit")", "model is unknown"),
        std::pair(R"("model":"linear_regression")", "residual_degrees"),
        std::pair(R"("model":"cox","terms":[{"standard_error":-1}])", "term 1"),
        std::pair(R"("model":"cox","terms":[{}],"covariance":[[1,2]])",
                  "term 1")}) {
    ASSERT_OK_AND_ASSIGN(
        const Json summary,
        Json::Parse(std::string(R"({"format":1,)") + members + "}"));
    EXPECT_THAT(FitOfSummary(summary).status().ToString(), HasSubstr(reason));
  }
}

}  // namespace
}  // namespace parley
