#include "modules/tables/survey/dp_survey.h"

#include <random>

#include "common/config/goals.h"
#include "common/config/run_text.h"
#include "common/config/survey_needs.h"
#include "common/setup/facts.h"
#include "common/setup/own_data.h"
#include "common/setup/probe_data.h"
#include "common/setup/start.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class DpSurveyTest : public SurveyedSites {
 protected:
  static v1::RunConfig Private(
      const std::string& dp = "",
      const std::string& data = "prepare { auto {} }") {
    return Load(absl::StrCat("model { logistic {} } data { ", data,
                             " } privacy { dp { epsilon: 3 ", dp, " } }"));
  }

  static std::string Patients(int rows, int seed) {
    std::mt19937 engine(seed);
    std::normal_distribution<double> normal;
    std::string csv = "age,empty,tiny,ward,year,y\n";
    for (int i = 0; i < rows; ++i) {
      absl::StrAppend(&csv, 55 + 10 * normal(engine), ",,",
                      -1e-4 * normal(engine), ",", i % 2 ? "east" : "west", ",",
                      2010 + 30 * normal(engine), ",", i % 2, "\n");
    }
    return csv;
  }

  // Adds three sites whose target has the mean 135 and the deviation 12.
  v1::RunConfig Pressures(const std::string& dp = "") {
    for (int site = 0; site < 3 && sites_.size() < 3; ++site) {
      std::mt19937 engine(site);
      std::normal_distribution<double> normal;
      std::string csv = "x,y\n";
      for (int i = 0; i < 1000; ++i) {
        const double x = normal(engine);
        absl::StrAppend(&csv, x, ",", 135 + 12 * x, "\n");
      }
      AddSite(csv);
    }
    return Load(absl::StrCat(
        "model { linear_regression {} } data { prepare { auto {} } } "
        "privacy { dp { epsilon: 3 ",
        dp, " } }"));
  }

  // Expects that the rows `added` change no answer by more than its norm.
  void ExpectBounded(const v1::RunConfig& config, const std::string& rows,
                     const std::string& added) {
    const std::string header = "id,a,b,y\n";
    const std::string less = AddSite(header + rows);
    const std::string more = AddSite(header + added + rows);
    v1::SurveyQuestion question;
    question.set_share(1);
    question.add_columns("a");
    question.add_columns("b");
    v1::SurveyQuestion spreads = question;
    question.mutable_magnitudes();
    question.set_target(config.model().has_linear_regression());
    for (const double radius : {3.0, 1e-300}) {
      spreads.mutable_spreads()->add_centres(1);
      spreads.mutable_spreads()->add_radii(radius);
    }
    for (const v1::SurveyQuestion& asked : {question, spreads}) {
      const auto before = CountOwn(less, config, asked);
      const auto after = CountOwn(more, config, asked);
      ASSERT_OK(before);
      ASSERT_OK(after);
      double squares = 0;
      for (const auto& [name, entry] : after->counts.entries()) {
        const auto a = before->counts.Counts(name),
                   b = after->counts.Counts(name);
        ASSERT_EQ(a.size(), b.size());
        for (size_t i = 0; i < a.size(); ++i)
          squares += std::pow(a[i] - b[i], 2);
      }
      EXPECT_EQ(after->clip_norm, before->clip_norm);
      EXPECT_LE(std::sqrt(squares) / kCountScale, after->clip_norm) << added;
      largest_ = std::max(largest_,
                          std::sqrt(squares) / kCountScale / after->clip_norm);
    }
  }
  double largest_ = 0;  // Change in any ExpectBounded, as a share of the norm.
};

TEST_F(DpSurveyTest, OneUnitChangesTheCountsByAtMostTheNorm) {
  const std::string rows = "p,1.7,2,0\np,0.3,,1\nq,-4,x,1\n";
  std::string person;
  for (const char* value :
       {"0", "1", "2.2", "-7", "NaN", "inf", "1e400", "1e119", "-1e119",
        "1e-320", "text", "2026-01-31", ""}) {
    const std::string row = absl::StrCat("r,", value, ",", value, ",label\n");
    person += row;
    ExpectBounded(Private(), rows, row);
    ExpectBounded(Private("unit_column: 'id'"), rows, person);
    ExpectBounded(Private("unit_column: 'id'"), rows, row + row + row);
    ExpectBounded(Private("unit: CLIENT"), "", person + rows);
  }
  EXPECT_GT(largest_, 0.99);
  v1::RunConfig regression = Private();
  regression.mutable_model()->mutable_linear_regression();
  ExpectBounded(regression, rows, "r,1,1,1e119\n");
}

TEST_F(DpSurveyTest, MeasuresTheTargetOfARegression) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Survey(Pressures()));
  const v1::Dp& dp = config.privacy().dp();
  EXPECT_TRUE(dp.compose_survey());
  EXPECT_NEAR(dp.target().mean(), 135, 2);
  EXPECT_NEAR(dp.target().deviation(), 12, 3);
  EXPECT_DOUBLE_EQ(PlanDp(config)->clip_norm, dp.target().deviation() / 4);
  EXPECT_FLOAT_EQ(StartOf(config)->As<float>().back(), dp.target().mean());
  // A stated clipping norm keeps its unit.
  EXPECT_EQ(PlanDp(*Survey(Pressures("clip_norm: 1")))->clip_norm, 1);
}

TEST_F(DpSurveyTest, ScalesNumbersAndDropsTheRest) {
  for (int site = 0; site < 3; ++site) AddSite(Patients(4000, site));
  const auto config = Survey(Private("", "prepare { auto {} } held_out: 0.25"));
  ASSERT_OK(config);
  EXPECT_FALSE(NeedsSurvey(*config));
  EXPECT_NEAR(config->privacy().dp().rows(), 3000, 40);
  EXPECT_EQ(config->model().classes(), 2);
  ASSERT_THAT(config->data().columns(), ElementsAre("age", "tiny", "year"));
  const double truths[][2] = {{55, 10}, {0, 1e-4}, {2010, 30}};
  for (int i = 0; i < 3; ++i) {
    const auto& number = config->data().prepare().prepared(i).number();
    EXPECT_NEAR(number.offset(), truths[i][0], 0.2 * truths[i][1]);
    EXPECT_NEAR(number.scale() / truths[i][1], 1, 0.2);
    EXPECT_EQ(number.high(), 3);
  }
  EXPECT_THAT(notes_,
              ElementsAre(AllOf(HasSubstr("empty"), HasSubstr("low:")),
                          AllOf(HasSubstr("ward"), HasSubstr("categories:"))));
  double shares = 0;
  for (const auto& question : questions_) shares += question.share();
  EXPECT_EQ(shares, 1);
}

TEST_F(DpSurveyTest, CountsOnlyPersonsIfTheColumnsAreDeclared) {
  std::string csv = "id,x,y\n";
  for (int i = 0; i < 3000; ++i) absl::StrAppend(&csv, i / 3, ",1,0\n");
  for (int site = 0; site < 3; ++site) AddSite(csv);
  for (const char* data :
       {"", "prepare { column { name: 'x' number { low: 0 high: 1 } } }",
        "columns: 'x' prepare { auto {} prepared { name: 'x' number { scale: 2 "
        "} } }"}) {
    const auto config = Survey(Private("unit_column: 'id'", data));
    ASSERT_OK(config);
    EXPECT_THAT(config->data().columns(), ElementsAre("x"));
    EXPECT_NEAR(config->privacy().dp().rows(), 1000, 60);
    EXPECT_EQ(questions_.size(), 1);
  }
}

TEST_F(DpSurveyTest, TextInANumericColumnIsNoError) {
  const std::string site = AddSite("x,y\n<0.4,0\n1,1\n");
  const auto config = Survey(Private(
      "rows: 9", "prepare { column { name: 'x' number { low: 0 high: 1 } } }"));
  ASSERT_OK(config);
  EXPECT_OK(LoadOwn<float>(site, *config));
}

TEST_F(DpSurveyTest, TheWordNoDoesNotMakeTextANumber) {
  std::string csv = "insured,smoker,y\n";
  for (int i = 0; i < 3000; ++i) {
    absl::StrAppend(&csv, i % 3 ? "no," : "yes,", i % 5 < 3 ? "no," : "former,",
                    i % 2, "\n");
  }
  for (int site = 0; site < 3; ++site) AddSite(csv);
  const auto config = Survey(Private());
  ASSERT_OK(config);
  EXPECT_THAT(config->data().columns(), ElementsAre("insured"));
  EXPECT_THAT(notes_, ElementsAre(AllOf(HasSubstr("smoker is dropped"),
                                        HasSubstr("categories:"))));
}

TEST_F(DpSurveyTest, RefusesWhatWouldRevealASingleRow) {
  EXPECT_THAT(TryLoad("model { softmax {} } privacy { dp { epsilon: 3 } }")
                  .status()
                  .message(),
              HasSubstr("model.class_names"));
  sites_.push_back("libsvm:" + files_.Write("a.svm", "1 7:1\n"));
  EXPECT_THAT(Survey(Private("", "")).status().message(),
              HasSubstr("model.features"));
}

TEST_F(DpSurveyTest, ClientRefusesInvalidQuestions) {
  const std::string site = AddSite("a,b,y\n1,2,0\n");
  const v1::RunConfig config = Private(
      "", "prepare { auto {} column { name: 'b' number { low: 0 high: 1 } } }");
  v1::SurveyQuestion good;
  good.set_share(0.5);
  good.add_columns("a");
  good.mutable_spreads()->add_centres(0);
  good.mutable_spreads()->add_radii(1);
  EXPECT_OK(CountOwn(site, config, good));
  std::vector<v1::SurveyQuestion> bad(7, good);
  bad[0].set_share(NAN);
  bad[1].set_columns(0, "b");
  bad[2].set_columns(0, "y");
  bad[3].mutable_spreads()->set_radii(0, 0);
  bad[4].mutable_spreads()->clear_centres();
  bad[5].mutable_totals();
  bad[6].mutable_magnitudes();
  bad[6].add_columns("a");
  for (const auto& question : bad) {
    EXPECT_FALSE(CountOwn(site, config, question).ok())
        << question.DebugString();
  }
}

TEST_F(DpSurveyTest, TrainingDataIsMeasuredWithNoise) {
  const std::string data = absl::StrCat(
      "train { csv { path: '", files_.Write("all.csv", Patients(3000, 1)),
      "' target: 'y' } } partition { parts: 3 } prepare { column { name: 'age' "
      "} }");
  v1::RunConfig config = Private("", data);
  EXPECT_EQ(config.privacy().dp().survey_share(), 0.25);
  const auto first = ProbeData(config), second = ProbeData(config);
  ASSERT_OK(first);
  ASSERT_OK(second);
  EXPECT_NEAR(first->prepared[0].number().offset(), 55, 5);
  EXPECT_NE(first->prepared[0].number().offset(),
            second->prepared[0].number().offset());
  StateFacts(*first, &config);
  EXPECT_OK(LoadRunText(PrintRun(config), "x.textproto"));
  EXPECT_THAT(TryLoad("model { logistic {} } data { " + data +
                      " } privacy { dp { epsilon: 3 unit: CLIENT } }")
                  .status()
                  .message(),
              HasSubstr("low and high"));
}

}  // namespace
}  // namespace parley
