#include "common/features/rules/privacy_rules.h"

#include <gmock/gmock.h>

#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "common/config/model_options.h"
#include "common/config/run_text.h"
#include "common/features/client_features.h"
#include "common/files/safetensors.h"
#include "common/setup/facts.h"
#include "common/setup/model_notes.h"
#include "common/setup/probe_data.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/privacy_runs.h"
#include "tests/unit/files/files_testing.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::AnyOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

// Settings, and the setting that the only error must name.
using Refusals = std::vector<std::pair<Settings, std::string>>;

void ExpectRefused(const char* run, const std::string& privacy,
                   const Refusals& refusals) {
  for (auto [settings, path] : refusals) {
    SCOPED_TRACE(path);
    settings.insert(settings.begin(), privacy);
    EXPECT_THAT(
        ErrorsOf(run, settings),
        AllOf(AnyOf(HasSubstr(absl::StrCat(": ", path, " ")),
                    HasSubstr(absl::StrCat("combined with ", path, ":"))),
              Not(HasSubstr("\n"))));
  }
}

TEST(PrivacyRulesTest, DefaultsChangeOnlyWithPrivacy) {
  const v1::RunConfig plain = LoadPrivate(kOwnData, {});
  EXPECT_FALSE(plain.has_privacy());
  EXPECT_EQ(plain.checkpoints().every(), 10);

  const v1::RunConfig secure = LoadPrivate(kOwnData, {kSecureSum});
  EXPECT_FALSE(secure.privacy().has_dp());
  EXPECT_EQ(secure.checkpoints().every(), 1);
  EXPECT_EQ(secure.evaluation().every(), 1);

  const v1::RunConfig noised = LoadPrivate(kOwnData, {kDp});
  EXPECT_EQ(noised.checkpoints().every(), 1);
  EXPECT_EQ(noised.evaluation().every(), 0);
  EXPECT_EQ(LoadPrivate(kGood, {kDp}).evaluation().every(), 1);
}

TEST(PrivacyRulesTest, SurveyShareFollowsWhatIsMeasured) {
  const auto share = [](const char* run, Settings settings) {
    settings.insert(settings.begin(), kDp);
    return LoadPrivate(run, settings).privacy().dp().survey_share();
  };
  const std::string declared =
      "data.prepare={column { name: 'a' number { low: 0 high: 9 } } "
      "column { name: 'b' text { categories: ['x', 'y'] } }}";
  const std::string with_auto = "data.prepare.auto={}";
  EXPECT_EQ(share(kOwnData, {with_auto}), 0.25);
  EXPECT_EQ(share(kOwnData, {declared}), 0.05);
  EXPECT_EQ(share(kOwnData, {declared, with_auto}), 0.25);
  EXPECT_EQ(share(kOwnData, {declared, with_auto, "data.columns=['a', 'b']"}),
            0.05);
  EXPECT_EQ(share(kOwnData, {declared, "privacy.dp.rows=50"}), 0);
  EXPECT_EQ(share(kOwnData, {"privacy.dp.unit=CLIENT", "data.held_out=0"}), 0);
  EXPECT_EQ(share(kGood, {}), 0);
}

TEST(PrivacyRulesTest, SurveyedRunKeepsItsShare) {
  v1::RunConfig config = LoadPrivate(kOwnData, {kDp});
  StateFacts(StatedFacts(config.model()), &config);
  config.mutable_privacy()->mutable_dp()->set_rows(412);
  const v1::RunConfig again = LoadPrivate(PrintRun(config), {});
  EXPECT_EQ(again.privacy().dp().survey_share(), 0.05);
}

// Clients repeat their work for free only under the very same settings.
TEST(PrivacyRulesTest, ResumingLeavesNoTraceInTheSettings) {
  v1::RunConfig config = LoadPrivate(kGood, {kDp});
  config.mutable_data()->set_by_name(false);  // As ResumeRun does.
  StateFacts(ProbeData(config).value(), &config);
  EXPECT_FALSE(config.data().has_by_name());
}

TEST(PrivacyRulesTest, InheritedPreparationNeedsNoBudget) {
  const TempFolder folder;
  const std::string file = folder.path() + "/earlier.safetensors";
  const v1::RunConfig earlier = LoadPrivate(
      kOwnData,
      {"data.prepare={auto {} prepared { name: 'a' number { scale: 2 } }}"});
  const ParameterSpec spec =
      ParameterSpec::Create(DType::kFloat32, {{"w", {1}}}).value();
  ASSERT_OK(WriteSafetensors(file, spec, ParameterVector(DType::kFloat32, 1),
                             ModelNotes(earlier)));
  const Settings settings = {kDp, "privacy.dp.rows=50", "data.prepare.auto={}",
                             "start.file=\"" + file + "\""};
  EXPECT_EQ(LoadPrivate(kOwnData, settings).privacy().dp().survey_share(), 0);
}

TEST(PrivacyRulesTest, RowsComeFromTheTrainingData) {
  const auto rows = [](v1::RunConfig config) {
    const auto facts = ProbeData(config);
    EXPECT_OK(facts);
    if (facts.ok()) StateFacts(*facts, &config);
    return config.privacy().dp().rows();
  };
  EXPECT_EQ(rows(LoadPrivate(kGood, {kDp, "data.held_out=0.2"})), 20);
  EXPECT_EQ(rows(LoadPrivate(kGood, {kDp, "privacy.dp.rows=7"})), 7);

  const TempFolder folder;
  const std::string file = folder.path() + "/visits.csv";
  {
    std::ofstream csv(file);
    csv << "site,patient,x,y\n";
    for (int i = 0; i < 60; ++i) {  // Two sites have ten patients each.
      csv << "s" << i / 30 << ",p" << i / 3 << "," << i << "," << i % 2 << "\n";
    }
  }
  EXPECT_EQ(rows(LoadPrivate(
                kOwnData,
                {kDp, "privacy.dp.unit_column=\"patient\"", "data.held_out=0",
                 "cohort.min=2", "data.partition.by_column.column=\"site\"",
                 "data.train.csv={target: 'y' path: '" + file + "'}"})),
            10);
}

TEST(PrivacyRulesTest, BothFeaturesRefuse) {
  const std::string column = "data.prepare.column={name: 'a' number { ";
  for (const char* privacy : {kSecureSum, kDp}) {
    EXPECT_EQ(ErrorsOf(kOwnData, {privacy}), "");
    EXPECT_EQ(ErrorsOf(kOwnData,
                       {privacy, column + "scale: MIN_MAX low: 0 high: 1 }}"}),
              "");
    ExpectRefused(
        kOwnData, privacy,
        {{{"checkpoints.every=10"}, "checkpoints.every"},
         {{"checkpoints.every=0"}, "checkpoints.every"},
         {{column + "scale: MIN_MAX }}"},
          "data.prepare.column[0].number.scale"},
         {{column + "scale: ROBUST }}"}, "data.prepare.column[0].number.scale"},
         {{column + "missing: MEDIAN }}"},
          "data.prepare.column[0].number.missing"}});
    const std::string linear = "model={logistic { bias: false }}";
    ExpectRefused(
        kGood, privacy,
        {{{linear, "precision=FLOAT64", "diagnostics.direction_gap={}"},
          "diagnostics.direction_gap"},
         {{linear, "precision=FLOAT64", "local.gd={}",
           "local.step_size.loss_normalised={}"},
          "local.step_size.loss_normalised"}});
  }
  EXPECT_THAT(ErrorsOf(kGood, {"privacy={}"}), HasSubstr("secure_sum, dp"));
}

TEST(PrivacyRulesTest, SecureSumRefuses) {
  ExpectRefused(kGood, kSecureSum,
                {{{"data.partition.parts=2"}, "data.partition.parts"},
                 {{"cohort.min=2"}, "cohort.min"},
                 {{"cohort.max=2"}, "cohort.max"},
                 {{"cohort.fraction=0.5"}, "cohort.fraction"},
                 {{"aggregation.median={}"}, "aggregation.median"},
                 {{"aggregation.trimmed_mean={}"}, "aggregation.trimmed_mean"},
                 {{"aggregation.custom.name=\"python\""}, "aggregation.custom"},
                 {{"aggregation.fed_buff.size=3"}, "aggregation.fed_buff"},
                 {{"wire.up=ENCODING_BFLOAT16"}, "wire.up"}});
  for (const char* allowed :
       {"cohort.fraction=0.51", "aggregation.scaffold={}",
        "aggregation.adam={}", "wire.down=ENCODING_BFLOAT16"}) {
    EXPECT_EQ(ErrorsOf(kGood, {kSecureSum, allowed}), "");
  }
}

TEST(PrivacyRulesTest, DpRefuses) {
  const std::string client = "privacy.dp.unit=CLIENT";
  const std::string person = "privacy.dp.unit_column=\"id\"";
  const std::string no_held_out = "data.held_out=0";
  const std::string custom =
      "model={custom { name: 'a' spec { tensors { name: 'w' } } }}";
  ExpectRefused(
      kOwnData, kDp,
      {{{"aggregation.scaffold={}"}, "aggregation.scaffold"},
       {{"evaluation.only=true", "stop.rounds=1", "start.file=\"none\""},
        "evaluation.only"},
       {{no_held_out, "privacy.dp.max_loss=9"}, "privacy.dp.max_loss"},
       {{"local.class_weight=BALANCED"}, "local.class_weight"},
       {{"data.held_out_by_class=true"}, "data.held_out_by_class"},
       {{"data.held_out_by_column=\"id\""}, "data.held_out_by_column"},
       {{person, "data.columns=['id']"}, "privacy.dp.unit_column"},
       {{"data.prepare.column={name: 'a' text {}}"},
        "data.prepare.column[0].text.categories"},
       {{"evaluation.every=1", "stop.auc=0.9"}, "stop.auc"},
       {{"evaluation.every=1", "checkpoints.best_by=F1"},
        "checkpoints.best_by"},
       {{"evaluation.measures=true"}, "evaluation.measures"},
       {{"stop.patience=2"}, "stop.patience"},
       {{"privacy.dp.survey_share=0"}, "privacy.dp.survey_share"},
       {{"privacy.dp.rows=9", "privacy.dp.survey_share=0.1"},
        "privacy.dp.survey_share"},
       {{no_held_out, "privacy.dp.evaluation_share=0.5"},
        "privacy.dp.evaluation_share"},
       {{client}, "data.held_out"},
       {{client, no_held_out, person}, "privacy.dp.unit_column"},
       {{client, no_held_out, "privacy.dp.rows=9"}, "privacy.dp.rows"}});
  for (Settings allowed : std::vector<Settings>{
           {person, "data.held_out_by_column=\"id\""},
           {"evaluation.every=2", "stop.accuracy=0.9", "stop.patience=2"},
           {"evaluation.every=1", "stop.auc=0.9",
            "data.test.mixture={rows: 9 features: 2}"},
           {"aggregation.median={}"},
           {custom, "privacy.dp.max_loss=9"},
           {client, no_held_out, custom}}) {
    allowed.insert(allowed.begin(), kDp);
    EXPECT_EQ(ErrorsOf(kOwnData, allowed), "");
  }
}

TEST(PrivacyRulesTest, WarnsOfWhatPrivacyOverrides) {
  const auto warnings = [](const Settings& settings) {
    return PrivacyWarnings(LoadPrivate(kOwnData, settings));
  };
  EXPECT_THAT(warnings({kSecureSum, kDp, "privacy.dp.rows=999"}), IsEmpty());
  EXPECT_THAT(warnings({kSecureSum, "cohort.min_to_continue=2"}),
              ElementsAre(HasSubstr("waits for 3")));
  const Settings five_of_twenty = {kSecureSum, "cohort.min=20", "cohort.max=5"};
  EXPECT_THAT(warnings(With(five_of_twenty, "cohort.over_selection=0.4")),
              IsEmpty());
  EXPECT_THAT(warnings(With(five_of_twenty, "cohort.over_selection=0.6")),
              ElementsAre(HasSubstr("waits for 6")));
  EXPECT_THAT(warnings({kSecureSum,
                        "model={custom { name: 'a' spec { tensors { name: "
                        "'steps' merge: COPY } } }}"}),
              ElementsAre(HasSubstr("steps")));
  EXPECT_THAT(warnings({kDp, "privacy.dp.rounds_per_client=6", "cohort.max=1"}),
              ElementsAre(HasSubstr("18 of the 20 rounds")));
  EXPECT_THAT(warnings({kDp, "privacy.dp.rows=40000"}),
              ElementsAre(HasSubstr("120000 rows")));
}

TEST(PrivacyRulesTest, WarnsOfTargetsThatARegressionMayNotReach) {
  const auto warnings = [](const Settings& settings) {
    return PrivacyWarnings(LoadPrivate(kOwnData, settings));
  };
  const Settings clipped = {kDp, "model={linear_regression {}}",
                            "privacy.dp.clip_norm=2"};
  EXPECT_THAT(warnings(clipped), IsEmpty());  // The held-out loss will tell.
  EXPECT_THAT(warnings(With(clipped, "data.held_out=0")),
              ElementsAre(HasSubstr("clip_norm 2 cannot reach")));
  const Settings mlp = {kDp, "model={mlp { hidden: 4 loss: SQUARED }}",
                        "privacy.dp.target.mean=135"};
  EXPECT_THAT(warnings(With(mlp, "privacy.dp.target.deviation=12")), IsEmpty());
  EXPECT_THAT(warnings(With(mlp, "privacy.dp.target.deviation=0.01")),
              ElementsAre(HasSubstr("deviation is 0.01")));
  EXPECT_THAT(warnings(With(mlp, "privacy.dp.target.deviation=1e6")),
              ElementsAre(HasSubstr("may not learn")));
}

TEST(PrivacyRulesTest, ClientsWithoutTheFeaturesAreToldTheWayOut) {
  const auto check = [](const Settings& settings,
                        const std::vector<std::string>& features) {
    v1::Register client;
    client.mutable_features()->Assign(features.begin(), features.end());
    return CheckFeatures(RequiredFeatures(LoadPrivate(kOwnData, settings)),
                         client);
  };
  const auto refused = [](const char* text) {
    return StatusIs(absl::StatusCode::kFailedPrecondition, text);
  };
  const std::vector<std::string> plain = {"survey", "data.prepare"};
  const std::vector<std::string> program = TrainerIndependentFeatureNames();
  EXPECT_THAT(check({kSecureSum}, plain), refused("native=False"));
  EXPECT_THAT(check({kDp}, plain), refused("privacy.dp,"));
  EXPECT_THAT(check({kDp}, program), refused("privacy.dp.rows"));
  EXPECT_OK(check(
      {kSecureSum, kDp, "privacy.dp.unit=CLIENT", "data.held_out=0"}, program));
  EXPECT_THAT(
      check({"data.prepare.column={name: 'a' number { low: 0 high: 1 }}"},
            plain),
      refused("data.prepare.range"));
  EXPECT_THAT(
      check({"data.prepare.column={name: 'a' text { categories: 'x' }}"},
            plain),
      refused("data.prepare.categories"));
}

}  // namespace
}  // namespace parley
