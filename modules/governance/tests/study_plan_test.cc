#include "modules/governance/rules/study_plan.h"

#include <gmock/gmock.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/config/defaults.h"
#include "common/config/overrides.h"
#include "common/config/text_format.h"
#include "common/setup/load.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/plan_obstacles.h"
#include "modules/governance/client/request_text.h"
#include "modules/governance/rules/field_classes.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley::study_plan_test {
namespace {

using google::protobuf::FieldDescriptor;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::SizeIs;
using Sets = std::vector<std::string>;

constexpr char kFit[] = R"pb(
  model { linear_regression {} }
  local { newton {} }
  data { formula: 'sbp ~ age' }
  study {
    name: 'pressure'
    purpose: 'Why?'
    analysts: 'alice'
    sites: [ 'north', 'south' ]
    end_date: '2999-01-01'
    outcomes: 'sbp'
    covariates: [ 'age', 'sex', 'bmi', 'obese' ]
    filter_only: [ 'weight', 'height', 'consent' ]
    population: 'consent == 1'
    filter { name: 'middle' expression: 'age >= 40 & age < 65' }
    filter { name: 'risk' expression: 'obese | age > 70' }
    derive { name: 'bmi' expression: 'weight / height^2' }
    derive { name: 'obese' expression: 'bmi > 30' }
    analyses: FIT
  })pb";

v1::RunConfig Fit(const Sets& sets = {}) {
  const auto run = LoadRunText(kFit, "fit", sets);
  EXPECT_OK(run);
  return run.value_or(v1::RunConfig());
}

std::string Differences(const v1::RunConfig& run,
                        const v1::StudyPlan& plan = Fit().study()) {
  return absl::StrJoin(
      DifferencesFromPlan(plan, run, {"north", "alice", "", false, {}}), " ");
}

TEST(StudyPlanTest, CoversItsColumnsFiltersAndUsualTransformations) {
  for (const char* set :
       {"data.formula=log(sbp) ~ ns(age, 3) * factor(sex) + I(age^2)",
        "data.formula=sbp ~ obese + I(weight/height^2)",
        "data.where=middle & risk", "data.where=(age<65) and age >= 40.0",
        "local.newton.robust=true", "data.held_out=0.2"}) {
    v1::RunConfig run = Fit({set});
    EXPECT_EQ(Differences(run), "") << set;
    const std::string once = OneLineText(run);
    ApplyPlan(run);
    EXPECT_EQ(OneLineText(run), once);
  }
  EXPECT_EQ(Fit({"data.where=risk"}).data().where(),
            "consent == 1 & (obese | age > 70)");
}

// A coordinator may skip ApplyPlan, so these changes come after it.
TEST(StudyPlanTest, NamesEachDifference) {
  for (const auto& [set, named] :
       std::vector<std::pair<std::string, std::string>>{
           {"data.formula=age ~ sex", "outcomes do not include age"},
           {"data.formula=sbp ~ log(weight)",
            "covariates do not include weight"},
           {"data.formula=sbp ~ age + hiv - hiv", "hiv"},
           {"data.formula=sbp ~ age + offset(hiv)", "times do not include hiv"},
           {"data.formula=sbp ~ I(age > 95)", "age > 95"},
           {"data.formula=sbp ~ bmi", "without deriving"},
           {"data.where=age >= 40 & age < 65", "population"},
           {"data.where=consent == 1 & age >= 40",
            "filters do not include age >= 40"},
           {"data.derive[0]={name: 'age' expression: 'hiv'}", "age = hiv"},
           {"data.prepare.column[0].text.categories=['97']", "categories"},
           {"data.prepare.prepared[0]={name: 'hiv'}", "hiv"},
           {"data={}", "all columns"},
           {"data.dataset=other", "other"},
           {"data.held_out_by_column=hiv", "hiv"},
           {"local.newton.weights=hiv", "hiv"},
           {"local.newton.by_site=true", "FIT_BY_SITE"},
           {"cohort.min=1", "FIT_BY_SITE"},
           {"describe.by=hiv", "DESCRIPTION"},
           {"start.file=x", "EVALUATION"},
           {"model.exported={}", "model.exported"},
           {"gossip={}", "gossip"},
           {"study.analysts=['alice', 'bob']", "bob"},
           {"study.purpose=Marketing", "purpose"}}) {
    v1::RunConfig run = Fit();
    ASSERT_OK(ApplyOverride(set, &run));
    EXPECT_THAT(Differences(run), HasSubstr(named)) << set;
  }
}

TEST(StudyPlanTest, CoversOneRandomFoldWithEvaluation) {
  v1::StudyPlan plan = Fit().study();
  EXPECT_THAT(Differences(Fit({"data.where=fold(5) != 1"}), plan),
              HasSubstr("EVALUATION"));
  plan.add_analyses(v1::StudyPlan::EVALUATION);
  EXPECT_EQ(Differences(Fit({"data.where=fold(5) != 1"}), plan), "");
  for (const char* set : {"data.where=fold(5) == 1 & fold(7) == 1",
                          "data.where=fold(20, weight) == 7"}) {
    EXPECT_THAT(Differences(Fit({set}), plan), HasSubstr("fold(")) << set;
  }
  EXPECT_THAT(DifferencesFromPlan(plan, Fit({"data.where=fold(5, id) != 1"}),
                                  {"north", "alice", "", false, {}, "id"}),
              SizeIs(0));
  plan.set_population("consent == 1 & fold(4) != 4");
  EXPECT_EQ(Differences(Fit({"data.where=fold(4) != 4 & fold(5) != 1"}), plan),
            "");
}

// `parley fit --trees` passes the terms of its formula in this way.
TEST(StudyPlanTest, ChecksAColumnThatIsNamedAfterItsExpressionAsATerm) {
  for (const std::string term : {"log(age)", "age > 95"}) {
    v1::RunConfig run = Fit();
    run.mutable_data()->add_columns(term);
    run.mutable_data()->mutable_prepare()->add_column()->set_name(term);
    v1::DerivedColumn& column = *run.mutable_data()->add_derive();
    column.set_name(term);
    column.set_expression(term);
    EXPECT_EQ(Differences(run),
              term == "log(age)"
                  ? ""
                  : "The plan's covariates do not include age > 95.");
  }
}

TEST(StudyPlanTest, RefusesAnInvalidPlan) {
  for (const char* set :
       {"study.end_date=2030-02-30", "study.purpose=' '",
        "study.analysts=['*']", "study.filter[0].name=age",
        "study.derive[0].name=weight", "study.population=hiv == 1",
        "study.population=age +", "cohort.clients=['west']"}) {
    EXPECT_THAT(LoadRunText(kFit, "fit", {set}),
                StatusIs(absl::StatusCode::kInvalidArgument, "study."))
        << set;
  }
}

TEST(StudyPlanTest, ADraftCoversItsRunsAndLittleElse) {
  const std::vector<v1::RunConfig> runs = {
      Fit({"data.where=stage < 4",
           "data.formula=I(sbp > 140) ~ cut(age, c(0, 65, Inf))"}),
      Fit({"data.formula=sbp ~ obese"})};
  ASSERT_OK_AND_ASSIGN(const v1::StudyPlan draft, DraftPlan(runs));
  const v1::StudyPlan plan =
      Fit({"study={" + OneLineText(draft) +
           " name: 'a' purpose: 'Why?' analysts: 'alice' sites: ['north', "
           "'south'] end_date: '2999-01-01'}"})
          .study();
  for (const auto& run : runs) EXPECT_EQ(Differences(run, plan), "");
  EXPECT_THAT(Differences(Fit(), plan), HasSubstr("do not include age"));
  EXPECT_EQ(plan.population(), "consent == 1");
}

class PlanReviewTest : public ::testing::Test {
 protected:
  PlanReviewTest() {
    options_.name = "north";
    options_.site.mutable_approval()->set_folder(path_);
  }
  // Equal settings are the same run.
  std::string Check(const Sets& sets = {}, const char* submitter = "alice") {
    v1::Registered offer;
    offer.set_run_id(std::hash<std::string>()(absl::StrJoin(sets, "")));
    offer.set_submitted_by(submitter);
    *offer.mutable_config() = Fit(sets);
    const auto awaits = OfferReview(options_, offer).Check();
    return awaits.value_or(std::string(awaits.status().message()));
  }
  // Decides the plans or runs in one state, and returns their text.
  std::string Decide(bool plans, Decision to,
                     Decision from = Decision::kPending) {
    std::string text;
    const auto entries = *folder_.List();
    for (const auto& entry : entries) {
      const v1::RunRequest request = *folder_.Read(entry);
      if (entry.decision != from || request.plan() != plans) continue;
      text += OneLineText(DescribeRequest(request));
      EXPECT_OK(folder_.Decide(entry, to, "officer"));
    }
    return text;
  }
  void ApprovePlan() {
    ASSERT_THAT(Check(), HasSubstr("approval of the study's plan"));
    ASSERT_THAT(Decide(true, Decision::kApproved), HasSubstr("Why?"));
  }

  const std::string path_ = TestFolder();
  const ApprovalFolder folder_{path_};
  SessionDriverOptions options_;
};

TEST_F(PlanReviewTest, OneApprovalCoversAllRunsUntilTheEnd) {
  ApprovePlan();
  EXPECT_EQ(Check(), "");
  EXPECT_EQ(Check({"data.formula=sbp ~ sex", "data.where=middle"}), "");
  EXPECT_THAT(*folder_.List(), SizeIs(1));
  EXPECT_THAT(Check({}, "bob"), HasSubstr("do not include bob"));
  options_.wall_clock = [] { return EndOfStudy(Fit().study()); };
  EXPECT_THAT(Check(), HasSubstr("ended on 2999-01-01"));
}

TEST_F(PlanReviewTest, SqlRunsOnlyForThePlansAnalystsUntilItsEnd) {
  options_.site.set_copies(path_ + "/copies");
  options_.site.add_dataset()->set_name("visits");
  v1::Registered offer;
  *offer.mutable_config() =
      Fit({"study.query[0]={name: 'q' duckdb: 'SELECT * FROM visits'}",
           "data.dataset=q"});
  const auto check = [&](const char* submitter) {
    offer.set_submitted_by(submitter);
    const auto awaits = OfferReview(options_, offer).CheckQuery();
    return awaits.value_or(std::string(awaits.status().message()));
  };
  EXPECT_THAT(check("alice"), HasSubstr("waiting for approval"));
  Decide(true, Decision::kApproved);
  EXPECT_EQ(check("alice"), "");
  EXPECT_THAT(check("bob"), HasSubstr("do not include bob"));
  options_.wall_clock = [] { return EndOfStudy(Fit().study()); };
  EXPECT_THAT(check("alice"), HasSubstr("ended on 2999-01-01"));
}

TEST_F(PlanReviewTest, WithdrawingAlsoStopsRunsThatWereApprovedAlone) {
  ApprovePlan();
  const Sets outside = {"data.formula=sbp ~ hiv"};
  EXPECT_THAT(Check(outside), HasSubstr("outside the plan"));
  EXPECT_THAT(Decide(false, Decision::kApproved),
              HasSubstr("do not include hiv"));
  EXPECT_EQ(Check(outside), "");
  Decide(true, Decision::kPending, Decision::kApproved);
  EXPECT_THAT(Check(), HasSubstr("waiting"));
  EXPECT_THAT(Check(outside), HasSubstr("waiting"));
  Decide(true, Decision::kRejected);
  EXPECT_THAT(Check(), HasSubstr("rejected the study's plan"));
}

TEST_F(PlanReviewTest, AnAmendmentReplacesThePlanOnceItIsApproved) {
  ApprovePlan();
  const std::string amended = "study.covariates[1]=hiv";
  EXPECT_EQ(Check({amended}), "");
  EXPECT_THAT(Check({amended, "data.formula=sbp ~ hiv"}),
              HasSubstr("study's plan"));
  EXPECT_THAT(Decide(true, Decision::kApproved),
              HasSubstr("Covariates, added: hiv"));
  EXPECT_EQ(Check({amended, "data.formula=sbp ~ hiv"}), "");
  EXPECT_EQ(Check(), "");
  // An outsider's run does not file the earlier plan again.
  EXPECT_THAT(Check({}, "bob"), HasSubstr("do not include bob"));
  EXPECT_EQ(Decide(true, Decision::kRejected), "");
  // Going back is an amendment too.
  EXPECT_THAT(Check({"data.formula=sbp ~ sex"}), HasSubstr("study's plan"));
  EXPECT_THAT(Decide(true, Decision::kApproved),
              HasSubstr("Covariates, removed: hiv"));
  EXPECT_EQ(Check({"data.formula=sbp ~ sex"}), "");
  // No earlier version takes the place of a withdrawn one.
  ASSERT_OK(folder_.Decide(*folder_.LastApproved(*folder_.List()),
                           Decision::kPending));
  EXPECT_THAT(Check(), HasSubstr("waiting"));
}

TEST_F(PlanReviewTest, ANewBudgetNeedsANewApproval) {
  ApprovePlan();
  options_.site.set_max_epsilon(1);
  options_.site.set_approve_exact_analyses(true);
  EXPECT_THAT(Check(), HasSubstr("study's plan"));
  EXPECT_THAT(Decide(true, Decision::kApproved),
              HasSubstr("OUTSIDE THE PRIVACY BUDGET"));
  EXPECT_EQ(Check(), "");
}

TEST_F(PlanReviewTest, OnlyWeakerThresholdsNeedANewApproval) {
  ApprovePlan();
  const Sets outside = {"data.formula=sbp ~ hiv"};
  Check(outside);
  EXPECT_THAT(Decide(false, Decision::kApproved), HasSubstr("90 %"));
  options_.site.set_max_leverage(0.5);
  EXPECT_EQ(Check(outside), "");
  EXPECT_THAT(*folder_.List(), SizeIs(2));
  options_.site.set_max_leverage(1);
  EXPECT_THAT(Check(outside), HasSubstr("waiting"));
  EXPECT_THAT(Check(), HasSubstr("study's plan"));
  EXPECT_THAT(Decide(true, Decision::kApproved), HasSubstr("may dominate"));
  EXPECT_EQ(Check(), "");
}

TEST_F(PlanReviewTest, AnApprovalForSecureSumsCoversNoOtherRun) {
  options_.site.mutable_secure_sum();
  const Sets masked = {"privacy.secure_sum={}", "cohort.min=3",
                       "study.sites=['north', 'south', 'west']"};
  Check(masked);
  Decide(true, Decision::kApproved);
  options_.site.clear_secure_sum();
  EXPECT_EQ(Check(masked), "");
  EXPECT_THAT(Check({masked[2]}), HasSubstr("only for secure sums"));
}

TEST_F(PlanReviewTest, NamesWhatTheSiteWouldRefuse) {
  options_.site.add_submitters("alice");
  options_.site.add_models("linear_regression");
  options_.site.mutable_secure_sum();
  v1::StudyPlan plan = Fit().study();
  plan.add_analysts("bob");
  plan.add_analyses(v1::StudyPlan::TRAINING);
  EXPECT_THAT(ObstaclesToPlan(options_, plan),
              ElementsAre(HasSubstr("bob"), HasSubstr("3 sites")));
  options_.site.set_models(0, "mlp");
  EXPECT_THAT(ObstaclesToPlan(options_, plan)[1], HasSubstr("FIT: "));
  plan.add_datasets("cohort");
  EXPECT_THAT(ObstaclesToPlan(options_, plan),
              ElementsAre(HasSubstr("cohort")));
}

TEST(RequestSummaryTest, ASitesOwnCodeIsAdmittedAsUnchecked) {
  v1::Site site;
  site.mutable_disclosure();
  for (const char* set : {"loop={}", "messages={}"}) {
    v1::RunRequest request;
    request.mutable_config()->mutable_model()->mutable_custom();
    ASSERT_OK(ApplyOverride(set, request.mutable_config()));
    FillDefaults(request.mutable_config());
    EXPECT_OK(AllowsSettings(site, request.config()));
    EXPECT_THAT(FormatRequest(DescribeRequest(request)),
                HasSubstr("this site installed, and is unchecked"));
  }
}

// Calls `visit` with each field that has no fields, and its path for --set.
template <typename Visit>
void ForEachLeaf(const google::protobuf::Descriptor& message,
                 const std::string& prefix, const std::string& indexed,
                 Visit visit) {
  for (int i = 0; i < message.field_count(); ++i) {
    const FieldDescriptor& field = *message.field(i);
    const std::string path = absl::StrCat(prefix, field.name());
    const std::string set = absl::StrCat(indexed, field.name(),
                                         field.is_map()        ? ".key"
                                         : field.is_repeated() ? "[0]"
                                                               : "");
    if (field.message_type() == nullptr ||
        field.message_type()->field_count() == 0 || field.is_map()) {
      visit(field, path, set);
    } else {
      ForEachLeaf(*field.message_type(), path + ".", set + ".", visit);
    }
  }
}

TEST(FieldClassesTest, EveryFieldHasBeenClassified) {
  std::string text;
  ForEachLeaf(*v1::RunConfig::descriptor(), "", "",
              [&](auto&, auto& path, auto&) {
                const auto [display, in_plans] = ClassOfField(path);
                absl::StrAppend(&text, path,
                                display == FieldClass::kHidden   ? " hidden"
                                : display == FieldClass::kStated ? " stated"
                                                                 : " listed",
                                in_plans ? ", in plans\n" : "\n");
              });
  if (std::getenv("PARLEY_UPDATE") != nullptr)
    WriteAll(PARLEY_FIELD_CLASSES, text);
  EXPECT_EQ(ReadAll(PARLEY_FIELD_CLASSES), text)
      << "classify the field in field_classes.cc, and add its line to this "
         "file";
}

TEST(FieldClassesTest, EveryFieldThatIsNotHiddenChangesTheRequest) {
  ForEachLeaf(
      *v1::RunConfig::descriptor(), "", "",
      [](const FieldDescriptor& field, auto& path, auto& set) {
        if (ClassOfField(path).display == FieldClass::kHidden) return;
        Sets values = {"3", "4"};
        if (const auto* const kind = field.enum_type()) {
          values = {std::string(kind->value(kind->value_count() - 2)->name()),
                    std::string(kind->value(kind->value_count() - 1)->name())};
        }
        if (field.type() == FieldDescriptor::TYPE_BOOL)
          values = {"false", "true"};
        if (field.message_type() != nullptr && !field.is_map())
          values = {"", "{}"};
        Sets texts, runs;
        for (const std::string& value : values) {
          v1::RunRequest request;
          request.set_plan(path.starts_with("study."));
          v1::RunConfig& run = *request.mutable_config();
          run.mutable_model()->mutable_logistic();
          if (!value.empty()) {
            ASSERT_OK(ApplyOverride(absl::StrCat(set, "=", value), &run));
          }
          FillDefaults(&run);
          runs.push_back(OneLineText(run));
          texts.push_back(OneLineText(DescribeRequest(request)));
        }
        EXPECT_TRUE(runs[0] == runs[1] || texts[0] != texts[1]) << path;
      });
}

TEST(FieldClassesTest, ARequestLeadsWithTheQuestionAndOmitsDefaults) {
  v1::RunRequest request;
  *request.mutable_config() = Fit();
  const v1::RequestText text = DescribeRequest(request);
  EXPECT_EQ(text.facts(0).text(), "Linear regression: sbp ~ age");
  EXPECT_EQ(text.facts(1).text(), "pressure: Why?");
  EXPECT_THAT(FormatRequest(text), Not(HasSubstr("precision")));
}

TEST(StudyPlanTest, TheEndOfALongCommentDoesNotPassForSql) {
  v1::RunRequest request;
  request.set_plan(true);
  v1::PlannedQuery& query =
      *request.mutable_config()->mutable_study()->add_query();
  query.set_name("q");
  query.set_duckdb("FROM visits\n-- " + std::string(60, '-') +
                   " WHERE consent");
  EXPECT_THAT(FormatRequest(DescribeRequest(request)),
              ::testing::ContainsRegex("same line. +WHERE consent"));
}

}  // namespace
}  // namespace parley::study_plan_test
