// The gate's rules on leverage, persons, batches, held-out rows and leaves.
#include <gmock/gmock.h>

#include <cmath>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/config_trainer.h"
#include "client/session/site.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/text_format.h"
#include "common/files/file_io.h"
#include "common/setup/load.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/tables/answers/leverage.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_result.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley::column_checks_test {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// In R: X <- cbind(1, c(1, 2, 3, 5, 8, 13), c(0, 1, 0, 1, 1, 0)), and
// H <- X %*% solve(crossprod(X), t(X)); diag(H); eigen(H[5:6, 5:6])$values.
TEST(ColumnSpaceTest, AgreesWithR) {
  ColumnSpace space(6);
  space.Add({1, 1, 1, 1, 1, 1});
  space.Add({1e200, 2e200, 3e200, 5e200, 8e200, 13e200});
  space.Add({0, 1, 0, 1, 1, 0});
  space.Add({1, 0, 1, 0, 0, 1});  // The others determine it.
  EXPECT_THAT(
      space.leverages(),
      ::testing::Pointwise(::testing::DoubleNear(1e-6),
                           std::vector{0.5496689, 0.4227373, 0.4039735,
                                       0.3333333, 0.4227373, 0.8675497}));
  const std::vector<int64_t> persons = {0, 0, 1, 2, 3, 3};
  EXPECT_TRUE(space.Isolates(persons, 0.9569536 - 1e-6));
  EXPECT_FALSE(space.Isolates(persons, 0.9569536 + 1e-6));
}

constexpr char kPooling[] =
    "disclosure { pool_with_pinned_sites: true } secure_sum { sites {} }";

class ColumnChecksTest : public ::testing::Test {
 protected:
  // The last patient has `visits` rows, and is alone in several ways.
  void WriteRows(int visits) {
    std::string text = "id,age,sex,smoker,ward,cost,died,sbp\n";
    for (int i = 0; i < 200; ++i) {
      absl::StrAppend(&text, i, ",", 30 + i % 56, i % 2 == 0 ? ",F," : ",M,",
                      i % 4 == 1 ? "yes," : "no,", i % 3 == 0 ? "a," : "b,",
                      20 + i % 17, ",0,", 110 + i * 37 % 41, "\n");
    }
    for (int i = 0; i < visits; ++i) text += "200,97,F,yes,icu,9000,1,150.3\n";
    WriteAll(file_, text);
  }
  void SetUp() override { WriteRows(1); }

  absl::Status Admit(const v1::Site& site) {
    const RunData data = *DataForRun(site, spec_, run_);
    PARLEY_RETURN_IF_ERROR(
        gate_.Admit(data, run_, RowReader::kSurvey, "").status());
    if (!run_.has_model() || run_.has_privacy()) return absl::OkStatus();
    const auto summarize = [this] {
      const TableSnapshot::Scope scope(gate_.snapshot());
      return SummarizeOwn(spec_, run_, &gate_.table());
    };
    PARLEY_ASSIGN_OR_RETURN(const auto summary, summarize());
    PARLEY_RETURN_IF_ERROR(gate_.Commit().status());
    PARLEY_RETURN_IF_ERROR(ApplySurvey({{"north", summary}}, &run_).status());
    PARLEY_RETURN_IF_ERROR(
        gate_.Admit(data, run_, RowReader::kTrainer, "").status());
    const TableSnapshot::Scope scope(gate_.snapshot());
    PARLEY_RETURN_IF_ERROR(
        (can_edit_ ? MakeEdited()
                   : gate_.Guard(MakeConfigTrainer(run_, {}, spec_)))
            .status());
    return gate_.Commit().status();
  }
  absl::StatusOr<std::unique_ptr<Trainer>> MakeEdited() {
    return gate_.MakeGuarded([this](const RowEdits& edits) {
      return MakeConfigTrainer(run_, {}, spec_, false, "", edits);
    });
  }
  std::string Refusal(const std::string& run,
                      const std::string& limits = "disclosure {}") {
    v1::Site site;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(limits, &site));
    const auto loaded = LoadRunText(run + " cohort { min: 3 }", "run");
    if (!loaded.ok()) return loaded.status().ToString();
    run_ = *loaded;
    return std::string(Admit(site).message());
  }
  static std::string Fit(const std::string& formula,
                         const char* model = "linear_regression") {
    return absl::StrCat("model { ", model,
                        " {} } local { newton {} } data { formula: '", formula,
                        "' }");
  }
  static std::string Sgd(int batch, const char* data = "") {
    return absl::StrCat(
        "model { linear_regression {} } data { formula: 'sbp ~ age' ", data,
        " } stop { rounds: 1 } local { step_size { initial: 1 } sgd { "
        "batch_size: ",
        batch, " } }");
  }

  const std::string file_ = TestFolder() + "/rows.csv";
  const std::string spec_ = "csv:" + file_;
  Gate gate_{nullptr};
  v1::RunConfig run_;
  bool can_edit_ = false;
};

TEST_F(ColumnChecksTest, RefusesIsolatingFitsAndNamesTheTerm) {
  for (const int visits : {1, 12}) {
    WriteRows(visits);
    const std::string site =
        visits == 1 ? "min_rows: 10" : "min_rows: 10 unit_column: 'id'";
    for (const auto& [run, term] :
         std::vector<std::pair<std::string, std::string>>{
             {Fit("sbp ~ ward - 1"), "term ward"},
             {Fit("sbp ~ age + sex * smoker"), "term sex:smoker"},
             {Fit("sbp ~ age + pmin(age, 96)"), "term pmin"},
             {Fit("sbp ~ I(age > 65) + I(age > 65 & age < 96)"), "age < 96"},
             {Fit("sbp ~ cut(age, c(0, 65, 84, Inf))"), "derived column cut"},
             {Fit("sbp ~ exp(age)"), "exp(age)"},
             {Fit("cost ~ age"), "variance of cost"},
             {Fit("died ~ age", "logistic"), "the outcome"},
             {Fit("Surv(sbp, died) ~ age", "cox"), "the outcome"},
             {Fit("sbp ~ sex + offset(age)", "poisson"), "offsets"}}) {
      const std::string refusal = Refusal(run, site);
      EXPECT_THAT(refusal, HasSubstr(term)) << run;
      EXPECT_THAT(refusal, Not(HasSubstr("icu")));
    }
    EXPECT_EQ(Refusal(Fit("sbp ~ age * sex + smoker"), site), "");
  }
  // Without unit_column, the twelve rows pass for twelve patients.
  EXPECT_EQ(Refusal(Fit("sbp ~ ward - 1")), "");
}

TEST_F(ColumnChecksTest, AnyRuleInASiteFileTurnsOnAllOfThem) {
  EXPECT_EQ(Refusal(Fit("sbp ~ ward"), ""), "");
  EXPECT_EQ(Refusal(Fit("sbp ~ ward"), "min_rows: 10 max_leverage: 1"), "");
  for (const char* rule : {"min_rows: 5", "max_leverage: 0.5",
                           "unit_column: 'id'", "similar_rows: REFUSE"}) {
    EXPECT_THAT(Refusal(Sgd(1), rule), HasSubstr("batch_size")) << rule;
  }
}

TEST_F(ColumnChecksTest, BatchesAndHeldOutRowsNeedEnoughPersons) {
  EXPECT_THAT(Refusal(Sgd(9)), HasSubstr("batch_size"));
  EXPECT_THAT(Refusal(Sgd(10, "held_out: 0.01")), HasSubstr("held_out"));
  EXPECT_THAT(Refusal(Sgd(10, "held_out: 0.99")), HasSubstr("held_out"));
  EXPECT_EQ(Refusal(Sgd(10, "held_out: 0.2")), "");
  WriteRows(12);
  EXPECT_THAT(Refusal(Sgd(20), "disclosure {} unit_column: 'id'"),
              HasSubstr("10 persons"));
  EXPECT_EQ(Refusal(Sgd(21), "disclosure {} unit_column: 'id'"), "");
}

// The ward icu has a feature, as if it were frequent at another site.
TEST_F(ColumnChecksTest, NoGradientOfAPredictiveModelShowsARareCategory) {
  can_edit_ = true;
  // With these, the common wards do not isolate the patient by themselves.
  WriteAll(file_, *ReadWhole(file_) +
                      "201,50,F,no,x,20,0,121\n202,60,M,no,y,20,0,133\n"
                      "203,55,M,no,z,20,0,127\n");
  constexpr char kRun[] = R"pb(
    model { linear_regression {} }
    precision: FLOAT64
    stop { rounds: 1 }
    local {
      gd { steps: 1 }
      step_size { initial: 1 }
    }
    data {
      outcome: 'sbp'
      columns: [ 'age', 'sex', 'ward' ]
      prepare {
        auto {}
        min_rows: 1
      }
    })pb";
  ASSERT_EQ(Refusal(kRun), "");
  EXPECT_FALSE(gate_.has_left_out_rare_persons());
  ASSERT_OK_AND_ASSIGN(const auto trainer, MakeEdited());
  ParameterVector model(DType::kFloat64, run_.model().features() + 1);
  ASSERT_OK_AND_ASSIGN(
      const TrainResult result,
      trainer->Train({.round = 1, .client = "a", .values = {}}, model));
  EXPECT_EQ(result.examples, 204);
  // At zeros, a category's gradient is the sum of its pressures. So no sum or
  // difference of them may be the patient's.
  std::vector<double> sums = {0};
  for (const double x : model.As<double>()) {
    for (const double sum : std::vector(sums))
      sums.insert(sums.end(), {sum + 204 * x, sum - 204 * x});
  }
  EXPECT_THAT(sums, ::testing::Each(Not(::testing::DoubleNear(150.3, 1e-6))));
  can_edit_ = false;
  EXPECT_THAT(Refusal(kRun), HasSubstr("term ward"));
}

TEST_F(ColumnChecksTest, RefusesAModelThatWouldLackMuchOfItsFeatures) {
  can_edit_ = true;
  Rng rng(1, "wide", 0, "test");
  std::string text = "sbp";
  for (int j = 0; j < 100; ++j) absl::StrAppend(&text, ",x", j);
  for (int i = 0; i < 30; ++i) {
    absl::StrAppend(&text, "\n", rng.Below(100));
    for (int j = 0; j < 100; ++j) absl::StrAppend(&text, ",", rng.Below(100));
  }
  WriteAll(file_, text + "\n");
  EXPECT_THAT(
      Refusal("model { linear_regression {} } local { newton { ridge: 1 "
              "} } data { outcome: 'sbp' prepare { auto {} } }"),
      HasSubstr("max_leverage"));
}

// The columns a and b differ in one patient, and c is unrelated to both. The
// site can compare 120 columns with another model's, but not 270.
TEST_F(ColumnChecksTest, WideModelsThatDifferInOnePersonAreNotBothAnswered) {
  for (const int width : {120, 270}) {
    SCOPED_TRACE(width);
    Rng rng(1, "wide", 0, "test");
    const std::string outcome = absl::StrCat("y", width);
    std::string text = outcome + ",a,b,c", columns;
    for (int j = 0; j < width; ++j) {
      absl::StrAppend(&text, ",x", j);
      absl::StrAppend(&columns, ", 'x", j, "'");
    }
    for (int i = 0; i < 1500; ++i) {
      absl::StrAppend(&text, "\n", rng.Below(100), ",", i % 2, ",",
                      i == 0 ? 1 : i % 2, ",", rng.Below(2));
      for (int j = 0; j < width; ++j) absl::StrAppend(&text, ",", rng.Below(9));
    }
    WriteAll(file_, text + "\n");
    std::destroy_at(&gate_);
    std::construct_at(&gate_, nullptr);
    const auto refusal = [&](const char* first) {
      return Refusal(
          absl::StrCat("name: '", first,
                       "' model { linear_regression {} } local { newton {} } "
                       "data { outcome: '",
                       outcome, "' columns: ['", first, "'", columns,
                       "] prepare { auto {} } }"),
          "similar_rows: REFUSE");
    };
    EXPECT_EQ(refusal("a"), "");
    EXPECT_THAT(refusal("b"), HasSubstr("similar_rows"));
    EXPECT_EQ(refusal("a"), "");
    EXPECT_EQ(refusal("c").empty(), width == 120);
  }
}

TEST_F(ColumnChecksTest, ARepeatedOfferLeavesOutTheSamePersons) {
  const std::string run =
      "model { linear_regression {} } local { newton {} } data { outcome: "
      "'sbp' columns: 'cost' prepare { auto {} } }";
  ASSERT_EQ(Refusal(run), "");
  RunData data = {spec_, {}};
  data.site.mutable_disclosure();
  EXPECT_THAT(gate_.Preview(data, run_, RowReader::kTrainer),
              ::testing::IsEmpty());
  EXPECT_TRUE(gate_.has_left_out_rare_persons());
}

TEST_F(ColumnChecksTest, HoldingOutADominantOutcomeDoesNotHideIt) {
  for (int seed = 1; seed <= 6; ++seed) {
    EXPECT_THAT(Refusal(absl::StrReplaceAll(Sgd(10, "held_out: 0.5"),
                                            {{"sbp", "cost"}}) +
                        absl::StrCat(" seed: ", seed)),
                HasSubstr("max_leverage"));
  }
}

// A last step of size 1 on one row would move the bias to about its pressure.
TEST_F(ColumnChecksTest, SkipsASmallLastBatch) {
  std::vector<float> biases;
  for (const char* site : {"", "disclosure {}"}) {
    ASSERT_EQ(Refusal(Sgd(200), site), "");
    ASSERT_OK_AND_ASSIGN(const auto trainer,
                         gate_.Guard(MakeConfigTrainer(run_, {}, spec_)));
    ParameterVector model(DType::kFloat32, 2);
    ASSERT_OK(trainer->Train({.round = 1, .client = "a", .values = {}}, model));
    biases.push_back(model.As<float>()[1]);
  }
  EXPECT_GT(std::abs(biases[0] - 130), 1);
  EXPECT_NEAR(biases[1], 130, 1);
}

TEST_F(ColumnChecksTest, TreesNeedPartnersAndLargeLeaves) {
  const auto trees = [](int weight) {
    return absl::StrCat(
        "model { trees { loss: SQUARED min_child_weight: ", weight,
        " } } data { outcome: 'sbp' columns: 'age' } stop { rounds: 1 } "
        "privacy { secure_sum {} }");
  };
  EXPECT_THAT(Refusal(trees(10)), HasSubstr("pinned"));
  EXPECT_THAT(
      Refusal(
          absl::StrReplaceAll(
              trees(1), {{"secure_sum {}", "dp { epsilon: 10 delta: 0.01 }"}}),
          "min_rows: 10"),
      HasSubstr("max_epsilon"));
  EXPECT_THAT(Refusal(trees(9), kPooling), HasSubstr("at least 10"));
  EXPECT_THAT(Refusal(trees(12), absl::StrCat(kPooling, " min_rows: 12")),
              HasSubstr("trees.min_rows to at least 12"));
  EXPECT_EQ(Refusal(trees(10), kPooling), "");
  EXPECT_TRUE(gate_.table().options().threshold.pools_categories);
  const auto weighted = [&](int least, const std::string& weight) {
    return Refusal(
        absl::StrReplaceAll(trees(least),
                            {{"loss:", "weights: 'w' loss:"},
                             {"outcome:", "derive { name: 'w' expression: '" +
                                              weight + "' } outcome:"}}),
        kPooling);
  };
  EXPECT_THAT(weighted(1000, "age / 50"), HasSubstr("pmin"));
  EXPECT_THAT(weighted(29, "pmin(age / 50, 3)"), HasSubstr("at least 30"));
  EXPECT_EQ(weighted(30, "pmin(age / 50, 3)"), "");
  WriteRows(2);
  EXPECT_THAT(Refusal(trees(10), absl::StrCat(kPooling, " unit_column: 'id'")),
              HasSubstr("several rows"));
}

TEST_F(ColumnChecksTest, ADescriptionPoolsOnlyAtTheSitesThreshold) {
  ASSERT_EQ(Refusal("describe {} privacy { secure_sum {} }", kPooling), "");
  EXPECT_TRUE(gate_.table().options().threshold.pools);

  const auto icu_count = [this](const SiteThreshold& threshold) {
    v1::DescribeQuestion question;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(
        "step: TABLE chunks: 99 columns: 'ward' categorical: "
        "[true, true] levels { names: 'icu' } levels {}",
        &question));
    DeclaredTable table({threshold});
    const auto answer =
        DescribeOwn(*ReadOwnTable(spec_, run_), run_, table, question);
    return DecodeDescription(question, *answer, true)
        ->Get(Counted::kLevel, 0, 0, "icu");
  };
  EXPECT_EQ(icu_count(gate_.table().options().threshold), 1);
  EXPECT_EQ(icu_count({.min_rows = 10}), 0);
  ASSERT_EQ(
      Refusal("describe { min_rows: 9 } privacy { secure_sum {} }", kPooling),
      "");
  EXPECT_FALSE(gate_.table().options().threshold.pools);
  ASSERT_EQ(Refusal("describe {} privacy { secure_sum {} }",
                    "disclosure { pool_with_pinned_sites: true }"),
            "");
  EXPECT_FALSE(gate_.table().options().threshold.pools);
}

TEST_F(ColumnChecksTest, SendsNoSumsThatAWorkloadHasNotDeclared) {
  struct Forgetful : ForwardingTrainer, SumTrainer {
    using ForwardingTrainer::ForwardingTrainer;
    SumTrainer* AsSums() override { return this; }
    double rows() const override { return 200; }
    absl::Status Declare(Declarations& site) override {
      site.Totals().Covers("new", 0, 1);
      GroupSums(site, {"sbp"}, {10}).Offer({200}).Covers("new", 1, 1);
      return absl::OkStatus();
    }
    absl::StatusOr<SumAnswer> Answer(const SumRequest& request) override {
      SumAnswer answer = {Tally()};
      answer.sums->SetCounts("new", {200, std::ssize(request.task.question())});
      return answer;
    }
  };
  ASSERT_EQ(Refusal(Fit("sbp ~ age")), "");
  ASSERT_OK_AND_ASSIGN(const auto trainer,
                       gate_.Guard(std::make_unique<Forgetful>(
                           *MakeConfigTrainer(run_, {}, spec_))));
  v1::Task task;
  EXPECT_OK(trainer->AsSums()->Answer({task}));
  task.set_question("one");
  EXPECT_THAT(trainer->AsSums()->Answer({task}),
              StatusIs(absl::StatusCode::kInternal, "does not declare"));
}

// A new group is the union of some known ones, except for `extra` persons.
TEST(DifferenceRuleTest, FindsSmallDifferencesWithUnionsOfGroups) {
  Rng rng(1, "groups", 0, "test");
  for (int trial = 0; trial < 200; ++trial) {
    DifferenceRule rule = {.min_persons = 10, .by_person = trial % 2 == 0};
    const uint64_t extra = rng.Below(20);
    v1::GroupSketch known;
    v1::RowSet group = EmptyRowSet();
    std::vector<uint64_t> strays;
    for (int k = 0; k < 6; ++k) {
      v1::RowSet& set = *known.add_groups() = EmptyRowSet();
      const bool joins = k == 1 || (k > 1 && rng.Below(2) == 0);
      for (uint64_t i =
               (k == 0 ? 40 : 12) + rng.Below(trial % 3 == 0 ? 2000 : 20);
           i-- > 0;) {
        const uint64_t person = rng.Below(1 << 30);
        if (k == 0 && i < extra) strays.push_back(person);
        for (uint64_t rows = rule.by_person ? 1 + rng.Below(12) : 1; rows > 0;
             --rows) {
          AddToRowSet(person, set);
          if (joins || (k == 0 && i < extra)) AddToRowSet(person, group);
        }
      }
    }
    ASSERT_EQ(rule.FindTooClose({&group}, {&known}) == 0,
              rule.IsSmall(std::ssize(strays)))
        << trial;
    rule.accepted = strays;
    ASSERT_EQ(rule.FindTooClose({&group}, {&known}), -1) << trial;
  }
}

TEST_F(ColumnChecksTest, ComparesTheTermsOfTwoRuns) {
  const char* const site = "disclosure {} similar_rows: REFUSE";
  EXPECT_EQ(Refusal(Fit("sbp ~ age"), site), "");
  EXPECT_EQ(Refusal(Fit("sbp ~ age + sex"), site), "");
  EXPECT_THAT(Refusal(Fit("sbp ~ pmin(age, 96)"), site),
              HasSubstr("similar_rows"));
  EXPECT_EQ(Refusal(Fit("sbp ~ age + smoker"), site), "");
}

TEST_F(ColumnChecksTest, ASurveyOfFewRowsHasNoRange) {
  for (const int rows : {18, 19}) {
    ASSERT_EQ(
        Refusal(Sgd(10, absl::StrCat("where: 'id < ", rows, "'").c_str())), "");
    EXPECT_EQ(SummarizeOwn(spec_, run_)->response(0).has_high(), rows == 19);
  }
}

}  // namespace
}  // namespace parley::column_checks_test
