#include "modules/tables/expressions/formula.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <cmath>
#include <cstdlib>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/features/rules/validate.h"
#include "common/setup/load.h"
#include "common/setup/own_data.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/tables/prepare/level_order.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_result.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley::formula_test {
namespace {

using ::testing::ElementsAre;

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;
constexpr char kLinear[] = "model { linear_regression {} } local { newton {} }";

absl::StatusOr<v1::RunConfig> LoadFormula(absl::string_view formula,
                                          absl::string_view data = "",
                                          absl::string_view rest = kLinear) {
  return LoadRunText(absl::StrCat("data { formula: '", absl::CEscape(formula),
                                  "' ", data, " } cohort { min: 3 } ", rest),
                     "x.textproto");
}

class FormulaTest : public testing::Test {
 protected:
  // Adds a site whose column g has these values, each so many times.
  void AddSite(const std::map<std::string, int>& counts) {
    std::string text = "y,x,g\n";
    for (const auto& [value, rows] : counts) {
      for (int i = 0; i < rows; ++i) {
        absl::StrAppend(&text, i % 2, ",", i + 1, ",", value, "\n");
      }
    }
    sites_.push_back(files_.Write(absl::StrCat(sites_.size(), ".csv"), text));
  }

  absl::StatusOr<v1::RunConfig> Survey(absl::string_view formula,
                                       absl::string_view data = "",
                                       absl::string_view rest = kLinear) const {
    PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config,
                            LoadFormula(formula, data, rest));
    std::vector<ClientSummary> clients;
    for (const std::string& path : sites_) {
      PARLEY_ASSIGN_OR_RETURN(v1::DataSummary summary,
                              SummarizeOwn("csv:" + path, config));
      clients.push_back({path, std::move(summary)});
    }
    PARLEY_RETURN_IF_ERROR(ApplySurvey(clients, &config).status());
    PARLEY_RETURN_IF_ERROR(CheckRun(config));
    return config;
  }

  // Returns the readable names of the features, or the error.
  std::vector<std::string> Names(absl::string_view formula,
                                 absl::string_view data = "") const {
    const absl::StatusOr<v1::RunConfig> config = Survey(formula, data);
    if (!config.ok()) return {config.status().ToString()};
    std::vector<std::string> names;
    for (const DesignTerm& term : FitDesignOf(*config).terms) {
      if (!term.group.empty()) names.push_back(term.name);
    }
    return names;
  }

  TempFiles files_;
  std::vector<std::string> sites_;
};

TEST_F(FormulaTest, DesignsEqualThoseOfR) {
  const std::string command = absl::StrCat(
      "Rscript --vanilla '", PARLEY_FORMULA_DESIGNS, "' ", files_.Path(""));
  ASSERT_EQ(std::system(command.c_str()), 0);  // NOLINT: R is the reference.
  sites_ = {files_.Path("rows.csv")};
  const std::vector<std::string> lines =
      absl::StrSplit(files_.Read("designs.txt"), '\n');
  ASSERT_GT(lines.size(), 400);
  for (size_t i = 0; i + 2 < lines.size(); i += 3) {
    SCOPED_TRACE(lines[i]);
    ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                         Survey(lines[i], "prepare { min_rows: 1 }"));
    const std::vector<DesignTerm> terms = FitDesignOf(config).terms;
    std::vector<std::string> names;
    for (const DesignTerm& term : terms) {
      if (term.r_name != "(Intercept)") names.push_back(term.r_name);
    }
    const std::vector<std::string> expected =
        absl::StrSplit(lines[i + 1], '\t');
    EXPECT_EQ(names, expected);
    if (names != expected) continue;
    ASSERT_OK_AND_ASSIGN(const PartData<double> data,
                         LoadOwn<double>("csv:" + sites_[0], config));
    const Batch<double> rows = data.train.All();
    const std::vector<std::string> values = absl::StrSplit(lines[i + 2], '\t');
    ASSERT_EQ(std::ssize(values), rows.rows * rows.features);
    for (size_t j = 0; j < values.size(); ++j) {
      const DesignTerm& term = terms[j % names.size()];
      ASSERT_NEAR(rows.dense[j] * term.scale + term.offset,
                  std::stod(values[j]), 1e-12 * term.scale)
          << term.name;
      ASSERT_LT(std::abs(rows.dense[j]), 10) << term.name;
      // Only an intercept can make up for an offset.
      ASSERT_TRUE(terms.size() > names.size() || term.offset == 0);
    }
  }
}

TEST(FormulaParserTest, NamesTheColumnsThatSitesComputeAndRequire) {
  ASSERT_OK_AND_ASSIGN(
      const Formula formula,
      ParseFormula("Surv(age, end, event = status == 2) ~ age + log(`a b`) + "
                   "offset(u) + strata(s, t) + offset(v) + w - w - 1"));
  EXPECT_TRUE(formula.intercept);
  EXPECT_THAT(RequiredColumnsOf(formula),
              ElementsAre("status == 2", "end", "entry(age)", "age",
                          "log(`a b`)", "w", "offset(u + v)", "strata(s, t)"));
  std::vector<std::string> derived;
  for (const auto& [name, value] : DerivedColumnsOf(formula)) {
    derived.push_back(Deparse(value));
  }
  EXPECT_THAT(derived, ElementsAre("status == 2", "age", "log(`a b`)", "u + v",
                                   "strata(s, t)"));
}

TEST(FormulaParserTest, RefusesMistakesWithAdvice) {
  std::string sum = "v0";
  for (int i = 1; i < 40; ++i) absl::StrAppend(&sum, "+v", i);
  for (const auto& [text, fact] : std::map<std::string, std::string>{
           {"a + b", "OUTCOME ~ TERMS"},
           {"Surv(t, d) ~ 1", "must have a variable"},
           {"y ~ 0 + a - a + offset(b)", "must have a variable"},
           {"y ~ .", "list the variables"},
           {"y ~ a + y", "both sides"},
           {"y ~ a^2", "I()"},
           {"y ~ a + 2", "2 is not a variable"},
           {"y ~ a * 1", "I()"},
           {"y ~ a %in% c(1, 2)", "I()"},
           {"y ~ a + (1 | site)", "random effects"},
           {"cbind(y, n) ~ a", "one row"},
           {"y ~ a * offset(b)", "interaction"},
           {"y ~ a + strata(b)", "Surv("},
           {"Surv(t, d) ~ a:strata(b)", "interaction"},
           {"Surv(t) ~ a", "Surv(time, event)"},
           {"Surv(t, d, type = 'left') ~ a", "Surv(time, event)"},
           {"y ~ ns(a, df = 2, knots = 1)", "not both"},
           {"y ~ ns(a, df = 51)", "50"},
           {"y ~ ns(a, knots = b)", "numbers"},
           {"y ~ ns(a, knots = 3, Boundary.knots = c(1, 2))", "inside"},
           {"y ~ ns(a, intercept = TRUE)", "ns(x, df"},
           {absl::StrCat("y ~ (", sum, ")^10"), "500 terms"}}) {
    EXPECT_THAT(ParseFormula(text), StatusIs(kInvalid, fact)) << text;
  }
}

TEST(FormulaLevelsTest, SortsAsREnglishLocaleDoes) {
  // From sort() in R, after icuSetCollate(locale = "en_US").
  const std::vector<std::string> texts = {
      "(x)", "+",   "<5", ">5", "≥5", "10", "2", "a", "A",  "a b", "a_b",
      "a-b", "a.1", "ab", "Ab", "b",  "B",  "e", "é", "Éa", "f",   "z"};
  const std::vector<std::string> numbers = {"-10", "-2", "1.5", "2", "10"};
  for (const std::vector<std::string>& expected : {texts, numbers}) {
    std::vector<std::string> levels(expected.rbegin(), expected.rend());
    SortLevels(levels);
    EXPECT_EQ(levels, expected);
  }
}

TEST_F(FormulaTest, OneSiteSufficesToReportALevel) {
  AddSite({{"Beta", 30}, {"alpha", 10}, {"gamma", 1}, {"NA", 20}});
  AddSite({{"alpha", 2}, {"gamma", 10}});
  EXPECT_THAT(Names("y ~ g"),
              ElementsAre("g: Beta (vs alpha)", "g: gamma (vs alpha)",
                          "g: (other) (vs alpha)"));
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Survey("y ~ g"));
  ASSERT_OK_AND_ASSIGN(const PartData<double> data,
                       LoadOwn<double>("csv:" + sites_[1], config));
  const Batch<double> rows = data.train.All();
  ASSERT_EQ(rows.rows, 12);
  for (int i = 0; i < rows.rows; ++i) EXPECT_EQ(rows.dense[3 * i + 2], 0);
}

TEST_F(FormulaTest, KnownLevelsNeedNoReport) {
  AddSite({{"a", 5}, {"b", 7}});
  EXPECT_THAT(Survey("y ~ x + g"), StatusIs(kInvalid, "levels = c("));
  EXPECT_THAT(Names("y ~ x * factor(g, levels = c('b', 'a'))"),
              ElementsAre("x", "g: a (vs b)", "x × g: a (vs b)"));
  EXPECT_THAT(Names("y ~ h", "derive { name: 'h' expression: 'x > 6' }"),
              ElementsAre("h: TRUE (vs FALSE)"));
}

TEST_F(FormulaTest, ALogicalColumnHasBothLevelsInAnySpelling) {
  AddSite({{"False", 12}, {"True", 1}});
  AddSite({{"0", 1}, {"1", 1}});
  EXPECT_THAT(Names("y ~ g"), ElementsAre("g: True (vs False)"));
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, Survey("y ~ g"));
  EXPECT_EQ(FitDesignOf(config).terms[0].r_name, "gTRUE");
  ASSERT_OK_AND_ASSIGN(const PartData<double> data,
                       LoadOwn<double>("csv:" + sites_[1], config));
  EXPECT_THAT(absl::MakeConstSpan(data.train.All().dense, 2),
              ElementsAre(0, 1));
}

TEST_F(FormulaTest, AnUnusableVariableFailsTheSurvey) {
  AddSite({{"a", 12}});
  EXPECT_THAT(Survey("y ~ x + g"), StatusIs(kInvalid, "g has only the level"));
  EXPECT_THAT(Survey("y ~ x", "prepare { min_rows: 13 }"),
              StatusIs(kInvalid, "x cannot be used"));
  EXPECT_THAT(Survey("x ~ log(y)"), StatusIs(kInvalid, "column log(y): "));
  EXPECT_THAT(Survey("y ~ ns(x, df = 3)"), StatusIs(kInvalid, "Boundary"));
  AddSite({{"b", 12}});
  EXPECT_THAT(Survey("y ~ relevel(g, 'c')"), StatusIs(kInvalid, "\"c\""));
}

TEST_F(FormulaTest, TheSurveyPlacesKnots) {
  AddSite({{"a", 101}});
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config, Survey("y ~ ns(x, df = 2)"));
  v1::PreparedNumber& number = *config.mutable_data()
                                    ->mutable_prepare()
                                    ->mutable_prepared(0)
                                    ->mutable_number();
  EXPECT_THAT(number.knots(), ElementsAre(10, testing::DoubleNear(51, 3), 92));
  number.set_knots(1, 93);
  EXPECT_THAT(CheckRun(config), StatusIs(kInvalid, "data.prepare.prepared"));
  config.mutable_data()->clear_formula();
  EXPECT_THAT(CheckRun(config), StatusIs(kInvalid, "knots requires"));
}

TEST_F(FormulaTest, LimitsTheNumberOfCoefficients) {
  AddSite({{"a", 200}});
  EXPECT_THAT(Survey("y ~ factor(x):factor(x + 1)", "prepare { min_rows: 1 }"),
              StatusIs(kInvalid, "10000 coefficients"));
}

TEST_F(FormulaTest, TheFirstLevelOfTheOutcomeIsNoEvent) {
  AddSite({{"alive", 12}, {"Dead", 12}});
  constexpr char kLogistic[] = "model { logistic {} } local { newton {} }";
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config, Survey("g ~ x", "", kLogistic));
  EXPECT_THAT(config.model().class_names(), ElementsAre("alive", "Dead"));
  ASSERT_OK_AND_ASSIGN(
      config,
      Survey("factor(g, levels = c('Dead', 'alive')) ~ x", "", kLogistic));
  EXPECT_THAT(config.model().class_names(), ElementsAre("Dead", "alive"));
}

TEST(FormulaRulesTest, FillsInWhatTheFormulaImpliesOnce) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadFormula("Surv(t, d == 2) ~ b + factor(a)", "",
                                   "model { cox {} } local { newton {} }"));
  EXPECT_EQ(config.data().outcome(), "d == 2");
  EXPECT_EQ(config.model().cox().time(), "t");
  EXPECT_THAT(config.data().columns(), ElementsAre("b", "factor(a)"));
  v1::RunConfig again = config;
  FillDefaults(&again);
  EXPECT_EQ(again.DebugString(), config.DebugString());
}

TEST(FormulaRulesTest, RefusesContradictions) {
  for (const auto& [data, fact] : std::map<std::string, std::string>{
           {"outcome: 'z'", "data.outcome"},
           {"columns: 'a'", "data.columns"},
           {"prepare { column { name: 'c' } }", "must be a variable"},
           {"prepare { column { name: 'factor(b)' number {} } }", "text {}"},
           {"prepare { column { name: 'a' number { log: true } } }", ".log"}}) {
    EXPECT_THAT(LoadFormula("y ~ a + factor(b)", data),
                StatusIs(kInvalid, fact));
  }
  const std::string steps =
      "model { poisson {} } local { gd {} step_size { initial: 1 } } "
      "stop { rounds: 1 }";
  const std::string dp =
      "model { logistic {} } local { sgd {} step_size { initial: 1 } } "
      "stop { rounds: 1 } privacy { dp { epsilon: 3 } }";
  const std::string secure = absl::StrCat(kLinear, "privacy { secure_sum {} }");
  for (const auto& [formula, rest, fact] :
       std::vector<std::array<std::string, 3>>{
           {"y ~ a +", kLinear, "data.formula is invalid"},
           {"y ~ poly(a, 2)", kLinear, "poly"},
           {"Surv(t, d) ~ a", kLinear, "requires model.cox"},
           {"d ~ a", "model { cox {} } local { newton {} }", "Surv("},
           {"Surv(t, d) ~ a", "model { cox { time: 'u' } } local { newton {} }",
            "model.cox.time"},
           {"y ~ a", "model { logistic { bias: false } } local { newton {} }",
            "model.logistic.bias"},
           {"y ~ a", "describe {}", "requires a model"},
           {"y ~ a + offset(b)", steps, "newton"},
           {"y ~ ns(a, knots = 1)", secure, "Boundary.knots"},
           {"y ~ factor(a)", dp, "levels = c("}}) {
    EXPECT_THAT(LoadFormula(formula, "", rest), StatusIs(kInvalid, fact))
        << formula;
  }
  EXPECT_OK(LoadFormula("y ~ ns(a, Boundary.knots = c(0, 1))", "", secure));
  EXPECT_OK(LoadFormula("y ~ a * cut(b, c(0, 1, 2))", "", dp));
}

}  // namespace
}  // namespace parley::formula_test
