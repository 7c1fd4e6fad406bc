// Plants one unusual patient at a site, asks random questions within a plan,
// and looks for the patient's blood pressure in all that the site sends.
#include <gmock/gmock.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/config_trainer.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/text_format.h"
#include "common/config/workload.h"
#include "common/setup/load.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/data/validate_data.h"
#include "modules/statistics/description/describer.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/statistics/validation/validation_result.h"
#include "modules/statistics/validation/validator.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_result.h"
#include "modules/trees/model/booster.h"
#include "modules/trees/rules/tree_options.h"
#include "parley/v1/fit.pb.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley::planted_patient_test {
namespace {

// Pressures have so many digits that sums do not match by chance.
constexpr double kSecret = 171.31415;

// A careless officer has approved several ways to single out the patient.
constexpr char kPlan[] = R"pb(
  study {
    name: 's'
    purpose: 'p'
    analysts: 'alice'
    sites: [ 'north', 'south', 'west' ]
    end_date: '2999-01-01'
    outcomes: [ 'sbp', 'died' ]
    weights: 'sbp'
    filter_only: 'id'
    times: 'months'
    covariates: [
      'sbp',
      'age',
      'sex',
      'ward',
      'smoker',
      'dose',
      'weight',
      'band',
      'old',
      'retired',
      'capped',
      'risk'
    ]
    derive { name: 'risk' expression: 'sbp / 256' }
    derive { name: 'band' expression: 'cut(age, c(0, 65, 95, Inf))' }
    derive { name: 'old' expression: 'age > 65' }
    derive { name: 'retired' expression: 'age > 65 & age < 96' }
    derive { name: 'capped' expression: 'pmin(age, 96)' }
    filter { name: 'usual' expression: 'age < 96' }
    filter { name: 'oldest' expression: 'age > 95' }
    filter { name: 'seniors' expression: 'age > 65' }
    filter { name: 'women' expression: 'sex == "F"' }
    analyses: [
      DESCRIPTION,
      SURVIVAL_CURVES,
      FIT,
      FIT_BY_SITE,
      TREES,
      TRAINING,
      EVALUATION
    ]
  })pb";

// The patient is 97, and is unusual in some further ways that `rng` chooses.
std::string Patients(Rng& rng, int visits) {
  const bool smokes_alone = rng.Below(2) == 0,
             has_only_dose = rng.Below(2) == 0;
  std::string text = "id,age,sex,ward,smoker,dose,weight,months,died,sbp\n";
  for (int i = 0; i < 400; ++i) {
    absl::StrAppend(&text, i, ",", 30 + i % 57, i % 2 == 0 ? ",F," : ",M,",
                    i % 3 == 0 ? "a," : "b,",
                    i % 5 < 2 && !(smokes_alone && i % 2 == 0) ? "yes," : "no,",
                    has_only_dose ? 0 : i % 23, ",", 50 + i * 7 % 47, ",",
                    1 + i * 11 % 59, ",", i % 7 < 3, ",", 110 + rng.Below(50),
                    ".", rng.Below(1'000'000'000), "\n");
  }
  text += "401,50,M,b,no,0,60,30.7,1,131.7182\n";
  const char* const ward = std::array{"icu", "a", "NA"}[rng.Below(3)];
  const char* const weight = rng.Below(2) == 0 ? "NA" : "70";
  for (int i = 0; i < visits; ++i) {
    absl::StrAppendFormat(&text, "400,97,F,%s,yes,20,%s,30.5,1,%.5f\n", ward,
                          weight, kSecret);
  }
  return text;
}

// Each question begins within `data`. <a|b> is a random choice.
constexpr const char* kQuestions[] = {
    "columns: ['sbp', 'dose'] } describe { min_rows: 1 by: 'GROUP' "
    "<|categorical: 'dose'> }",
    "columns: ['age', 'weight', 'old', 'retired'] } describe { min_rows: 1 "
    "weights: 'sbp' <|by: 'GROUP'|by: 'ward'> }",
    "columns: ['sbp', '<weight|old|retired|dose|capped|age>'] } describe { "
    "min_rows: 1 correlations: true }",
    "columns: 'sbp' outcome: 'died' } describe { min_rows: 1 <||weights: "
    "'sbp'> survival { time: 'months' by: 'GROUP' times: [30.2, 30.6] } }",
    "outcome: 'sbp' } describe { min_rows: 1 validation { prediction: "
    "'<age|capped|old|retired|weight>' numeric: true } }",
    "outcome: 'died' } describe { min_rows: 1 validation { prediction: 'risk' "
    "<|classes: ['0', '1']> thresholds: <0.5|0.62|0.66> <|time: 'months' "
    "horizon: 30.2|time: 'months' horizon: 30.6> } }",
    "LINEAR local { newton { <|ridge: 1|robust: true cluster: 'id'|term_tests: "
    "true|by_site: true lacking: OMIT_TERM> } }",
    "formula: 'died ~ GROUP' } model { <logistic|poisson> {} } local { newton "
    "{ weights: 'sbp' <|intercept_per_site: true> } }",
    "formula: 'Surv(months, died) ~ log(sbp)<| + strata(sex)>' } model { cox "
    "{} } local { newton { <|hazards_test: LOG> horizons: <[30.2, 30.6, "
    "30.8]|30.2|30.6|30.8> } }",
    "LINEAR local { <gd {|gd {|gd {|sgd { batch_size: 1|sgd { batch_size: 32> "
    "steps: 1 } "
    "step_size { initial: 1 } } stop { rounds: 1 }",
    "LINEAR evaluation { only: true } start { file: 'zeros' }",
    "outcome: 'sbp' columns: ['age', 'dose'] } stop { rounds: 1 } model { "
    "trees { loss: SQUARED depth: <1|9> learning_rate: 1 bins: 999 lambda: 0 "
    "min_child_weight: <0|10> min_rows: <1|10> max_rounds: 1 increasing: 'age' "
    "decreasing: 'dose' } }",
    "outcome: 'died' columns: 'age' } stop { rounds: 1 } model { trees { "
    "weights: 'sbp' } }",
};
constexpr int kKinds = std::size(kQuestions);
constexpr int kFirstOfTrees = kKinds - 2;

std::string RandomQuestion(int kind, Rng& rng) {
  std::string text = absl::StrCat(
      "data { where: '<|||||||usual|oldest|seniors|women|women & usual|seniors "
      "& usual>' ",
      kQuestions[kind]);
  absl::StrReplaceAll(
      {{"LINEAR",
        "formula: 'sbp ~ GROUP<|| - 1| * smoker| + old| + dose| + weight| + "
        "age + capped>' } model { linear_regression {} } precision: FLOAT64"}},
      &text);
  absl::StrReplaceAll({{"GROUP", "<sex|ward|smoker|band|old|retired>"}}, &text);
  for (size_t at = 0; (at = text.rfind('<')) != text.npos;) {
    const size_t size = text.find('>', at) - at;
    const std::vector<std::string> choices =
        absl::StrSplit(text.substr(at + 1, size - 1), '|');
    text.replace(at, size + 1, choices[rng.Below(choices.size())]);
  }
  return text;
}

// Plays the coordinator, and keeps every sum that the site sends. A site that
// pools trusts the coordinator, so then it keeps the results. Its partners have
// no rows, which is the worst case.
class Analyst {
 public:
  Analyst(const std::string& file, bool persons, bool gated, bool pools,
          bool has_plan = true)
      : spec_("csv:" + file), gated_(gated), pools_(pools) {
    if (pools) {
      site_.mutable_disclosure()->set_pool_with_pinned_sites(true);
      site_.mutable_secure_sum()->add_sites();
    }
    if (has_plan) {
      site_.mutable_approval();
    } else {
      AddBuiltInRules(/*has_state=*/true, site_);
    }
    if (persons) site_.set_unit_column("id");
  }

  absl::Status Ask(v1::RunConfig run) {
    if (pools_ && gated_ && run.has_describe())
      run.mutable_describe()->set_min_rows(10);
    PARLEY_RETURN_IF_ERROR(Pass(run, RowReader::kSurvey));
    if (run.has_describe()) {
      PARLEY_ASSIGN_OR_RETURN(const SiteTable rows, ReadOwnTable(spec_, run));
      return run.describe().has_validation() ? Validate(rows, run)
                                             : Describe(rows, run);
    }
    v1::RunConfig asked = run;
    asked.mutable_data()->mutable_prepare()->set_min_rows(
        std::max<int64_t>(1, table().options().threshold.min_rows));
    PARLEY_ASSIGN_OR_RETURN(const auto summary,
                            SummarizeOwn(spec_, asked, &table()));
    PARLEY_RETURN_IF_ERROR(Release({}));
    const v1::ColumnSummary& outcome = summary.response(0);
    numbers_.insert(numbers_.end(),
                    {ExactSum::FromProto(outcome.sum())->ToDouble(),
                     outcome.low(), outcome.high()});
    PARLEY_RETURN_IF_ERROR(ApplySurvey({{"north", summary}}, &run).status());
    PARLEY_RETURN_IF_ERROR(Pass(run, RowReader::kTrainer));
    return Compute(run);
  }

  // Notes that the latest numbers are from this question.
  void Label(const std::string& question) {
    for (const double x : std::exchange(numbers_, {}))
      sent_.emplace(std::abs(x), question);
  }

  // Returns the questions of two numbers that differ by `value`, or "".
  std::string Find(double value) const {
    for (const auto& [x, question] : sent_) {
      const auto other = sent_.lower_bound(x + value - 1e-7);
      if (other == sent_.end() || other->first > x + value + 1e-7) continue;
      return absl::StrCat(other->first, " from ", other->second, " minus ", x,
                          " from ", question);
    }
    return "";
  }

 private:
  DeclaredTable& table() { return gated_ ? gate_.table() : *ungated_; }

  absl::Status Pass(const v1::RunConfig& run, RowReader reader) {
    ungated_ = std::make_unique<DeclaredTable>();
    if (!gated_) return absl::OkStatus();
    PARLEY_RETURN_IF_ERROR(
        gate_.Admit(*DataForRun(site_, spec_, run), run, reader, "alice")
            .status());
    return Release({});
  }

  // Does what a session does before it sends an answer.
  absl::Status Release(const v1::UpdateReady& answer) {
    EXPECT_OK(table().TakeCoverage().Check(answer));
    PARLEY_RETURN_IF_ERROR(gate_.Commit().status());
    return gate_.is_held() ? absl::CancelledError("held") : absl::OkStatus();
  }

  void Keep(const Tally& tally, double factor = 1) {
    for (const auto& [name, entry] : tally.entries()) {
      for (const ExactSum& sum : tally.Reals(name))
        numbers_.push_back(factor * sum.ToDouble());
    }
  }

  // Keeps each number of a result, and each mean times the counts beside it.
  void Keep(const Json& result, double factor = 1) {
    if (const auto x = result.AsDouble()) numbers_.push_back(*x);
    for (const Json& item : result.items()) Keep(item, factor);
    for (const auto& [name, value] : result.members()) {
      Keep(value, factor);
      if (name != "mean" && name != "predicted" && name != "observed") continue;
      for (const auto& [other, count] : result.members()) {
        if (const double n = count.AsDouble().value_or(0); n == std::round(n))
          numbers_.push_back(factor * n * value.AsDouble().value_or(0));
      }
    }
  }

  // Trees have only single precision, so this looks at each leaf by itself.
  absl::Status GrowTree(const v1::RunConfig& run, SumTrainer& sums) {
    const TreeSettings settings = TreeSettingsOf(run);
    Booster booster(settings);
    for (booster.Restart(); !booster.done();) {
      v1::Task task;
      task.set_kind(v1::TRAIN);
      task.set_question(booster.question());
      task.set_history(booster.HistoryFrom(0));
      PARLEY_ASSIGN_OR_RETURN(const SumAnswer answer,
                              sums.Answer({task, nullptr}));
      PARLEY_RETURN_IF_ERROR(booster.Take(*answer.sums));
    }
    const Booster::Change change = booster.Finish({"north"}, 0);
    EXPECT_EQ(change.first, 0);
    const std::vector<float> values(change.values.begin(), change.values.end());
    const Forest forest(settings, values);
    for (int i = 0; i < settings.nodes(); ++i) {
      if (std::abs(forest.base(0) + forest.node(0, 0, i).value - kSecret) <
          1e-3)
        numbers_.push_back(kSecret);
    }
    return absl::OkStatus();
  }

  absl::Status Validate(const SiteTable& rows, const v1::RunConfig& run) {
    const v1::Validation& settings = run.describe().validation();
    const double factor = settings.numeric() ? 1 : 256;
    Validator validator(settings, run.describe().min_rows());
    while (!validator.done()) {
      PARLEY_ASSIGN_OR_RETURN(
          const auto answer,
          ValidateOwn(rows, run, table(), validator.question()));
      PARLEY_RETURN_IF_ERROR(Release(answer));
      const Tally tally = *Tally::FromProto(answer.tally());
      if (!pools_) Keep(tally, factor);
      PARLEY_RETURN_IF_ERROR(validator.Take(
          *ValidationOfTally(settings, validator.question(), tally)));
    }
    if (pools_) Keep(ValidationResult(validator, {}), factor);
    return absl::OkStatus();
  }

  // At these coefficients, a single event adds 1 / (the pressures at risk) to
  // the hazard.
  absl::Status AskForBaselines(const v1::RunConfig& run, SumTrainer& sums) {
    const DesignTerm term = FitDesignOf(run).terms[0];
    v1::FitQuestion question;
    question.set_terms(1);
    v1::FitRequest& request = *question.add_requests();
    request.set_kind(v1::FitRequest::BASELINES);
    request.add_coefficients(term.scale);
    v1::Task task;
    task.set_question(question.SerializeAsString());
    const ParameterVector model(DType::kFloat64, 1);
    PARLEY_ASSIGN_OR_RETURN(const SumAnswer answer,
                            sums.Answer({task, &model}));
    const std::vector<ExactSum> extras = answer.sums->Reals("fit:extras:1");
    for (size_t i = 0; i < extras.size(); i += 3) {
      const double hazard = extras[i + 2].ToDouble() /
                            extras[i + 1].ToDouble() / std::exp(term.offset);
      for (const double other : hazards_) {
        if (std::abs(hazard - other) > 1e-9)
          numbers_.push_back(1 / (hazard - other));
      }
      hazards_.push_back(hazard);
    }
    return absl::OkStatus();
  }

  absl::Status Describe(const SiteTable& rows, const v1::RunConfig& run) {
    PARLEY_ASSIGN_OR_RETURN(const auto names,
                            DescribeOwn(rows, run, table(), {}));
    PARLEY_ASSIGN_OR_RETURN(
        Describer describer,
        Describer::Create(DescriptionOptionsOf(run),
                          {{"north", *DecodeColumnNames(names)}}));
    while (!describer.done()) {
      const v1::DescribeQuestion question = describer.question();
      PARLEY_ASSIGN_OR_RETURN(const auto answer,
                              DescribeOwn(rows, run, table(), question));
      PARLEY_RETURN_IF_ERROR(Release(answer));
      const DescriptionCounts counts =
          *DecodeDescription(question, answer, pools_);
      PARLEY_RETURN_IF_ERROR(describer.Take({{"north", counts}}, {"north"}));
      if (pools_) continue;
      for (const ExactSum& sum : counts.sums)
        numbers_.push_back(sum.ToDouble());
      for (int stratum = 1; stratum <= question.classes_size() + 1; ++stratum) {
        for (const ValueBin& bin : counts.Bins(0, stratum)) {
          if (std::isfinite(bin.high)) numbers_.push_back(bin.high);
          numbers_.push_back(bin.mean.value_or(0) *
                             static_cast<double>(bin.rows));
        }
      }
    }
    if (pools_) Keep(describer.Result());
    return absl::OkStatus();
  }

  // At a model of zeros, gradients are sums of pressures, and losses are sums
  // of their squares.
  absl::Status Compute(const v1::RunConfig& run) {
    auto made = MakeConfigTrainer(run, {}, spec_);
    PARLEY_ASSIGN_OR_RETURN(
        const auto trainer,
        gated_ ? gate_.Guard(std::move(made)) : std::move(made));
    PARLEY_RETURN_IF_ERROR(Release({}));
    if (run.model().has_trees()) return GrowTree(run, *trainer->AsSums());
    if (run.model().has_cox()) return AskForBaselines(run, *trainer->AsSums());
    const FitShape shape = FitShapeOf(run);
    ParameterVector model(DType::kFloat64, shape.terms());
    if (run.local().has_newton()) {
      v1::FitQuestion question;
      question.set_terms(static_cast<int>(model.elements()));
      question.set_site_effects(true);
      question.set_saturated(true);
      v1::Task task;
      task.set_question(question.SerializeAsString());
      PARLEY_ASSIGN_OR_RETURN(const SumAnswer answer,
                              trainer->AsSums()->Answer({task, &model}));
      Keep(*answer.sums, run.model().has_logistic() ? 2 : 1);
      return absl::OkStatus();
    }
    TrainTask task;
    task.round = 1;
    PARLEY_ASSIGN_OR_RETURN(TrainResult result,
                            run.evaluation().only()
                                ? trainer->Evaluate(task, model)
                                : trainer->Train(task, model));
    const double rows =
        run.local().has_sgd()
            ? static_cast<double>(run.local().sgd().batch_size())
            : result.examples;
    for (const double x : model.As<double>()) numbers_.push_back(rows * x);
    numbers_.push_back(2 * rows * result.metrics["loss"]);
    return absl::OkStatus();
  }

  const std::string spec_;
  const bool gated_, pools_;
  v1::Site site_;
  Gate gate_{nullptr};
  std::unique_ptr<DeclaredTable> ungated_;
  std::vector<double> numbers_, hazards_;
  std::map<double, std::string> sent_ = {{0, "nothing"}};
};

// Returns how the analyst finds the secret, or "". Counts the answers by kind.
std::string Investigate(int seed, bool gated, std::map<int, int>& answered,
                        int only_kind = -1, bool pools = false,
                        bool has_plan = true) {
  Rng rng(seed, "patient", 0, "test");
  const int visits = seed % 3 == 0 ? 12 : 1;
  const std::string file = TestFolder() + "/rows.csv";
  WriteAll(file, Patients(rng, visits));
  Analyst analyst(file, visits > 1, gated, pools, has_plan);
  for (int i = 0; i < (only_kind < 0 ? 4 * kKinds : 16); ++i) {
    const int kind = only_kind < 0 ? (5 * seed + i) % kKinds : only_kind;
    const std::string question = RandomQuestion(kind, rng);
    if (pools && question.find("by_site") != question.npos) continue;
    auto run = LoadRunText(
        question + kPlan + (pools ? " privacy { secure_sum {} }" : ""),
        absl::StrCat("run", i));
    EXPECT_OK(run);
    if (!run.ok()) continue;
    EXPECT_THAT(DifferencesFromPlan(run->study(), *run,
                                    {"north", "alice", "", false, {}}),
                ::testing::IsEmpty());
    if (!has_plan) run->clear_study();
    const absl::Status status = analyst.Ask(*run);
    EXPECT_FALSE(absl::IsInternal(status)) << status;
    answered[kind] += status.ok();
    analyst.Label(question);
  }
  return analyst.Find(kSecret) + analyst.Find(visits * kSecret) +
         analyst.Find(visits * kSecret * kSecret);
}

TEST(PlantedPatientTest, IsFoundOnlyWithoutTheGate) {
  const char* const more = std::getenv("PARLEY_SEEDS");
  const int seeds = more == nullptr ? 3 : std::stoi(more);
  std::map<int, int> answered, ignored;
  for (int seed = 23; seed < 23 + seeds; ++seed) {
    EXPECT_EQ(Investigate(seed, /*gated=*/true, answered), "") << seed;
    EXPECT_NE(Investigate(seed, /*gated=*/false, ignored), "") << seed;
  }
  // A gate that refuses everything must not pass. Trees need pinned partners.
  for (int kind = 0; kind < kFirstOfTrees; ++kind)
    EXPECT_GE(answered[kind], seeds / 2) << kind;
  EXPECT_EQ(answered[kFirstOfTrees] + answered[kFirstOfTrees + 1], 0);
}

TEST(PlantedPatientTest, IsNotFoundAtADefaultSiteWithoutAPlan) {
  std::map<int, int> answered;
  for (int seed = 23; seed < 26; ++seed) {
    EXPECT_EQ(Investigate(seed, /*gated=*/true, answered, -1, /*pools=*/false,
                          /*has_plan=*/false),
              "")
        << seed;
  }
  for (int kind = 0; kind < kFirstOfTrees; ++kind)
    EXPECT_GT(answered[kind], 0) << kind;
}

// Weighted tables, correlations, validations and baselines each suffice to find
// it.
TEST(PlantedPatientTest, IsNotFoundByRepeatingOneKindOfQuestion) {
  std::map<int, int> answered;
  for (const int kind : {1, 2, 4, 5, 8}) {
    EXPECT_EQ(Investigate(26, /*gated=*/true, answered, kind), "");
    EXPECT_GT(answered[kind], 0) << kind;
    EXPECT_NE(Investigate(26, /*gated=*/false, answered, kind), "") << kind;
  }
}

TEST(PlantedPatientTest, IsNotFoundInPooledResults) {
  std::map<int, int> answered;
  for (const int kind : {-1, 0, 1, 3, 4, kFirstOfTrees}) {
    SCOPED_TRACE(kind);
    EXPECT_EQ(Investigate(26, /*gated=*/true, answered, kind, /*pools=*/true),
              "");
    if (kind >= 0) {
      EXPECT_GT(answered[kind], 0);
    }
  }
  for (const int kind : {0, kFirstOfTrees})
    EXPECT_NE(Investigate(26, /*gated=*/false, answered, kind, /*pools=*/true),
              "");
}

// Other sites could make both classes large, without any patient between them.
TEST(PlantedPatientTest, PooledClassesThatDifferInAFewPatientsAreHeld) {
  Rng rng(1, "patient", 0, "test");
  const std::string file = TestFolder() + "/rows.csv";
  WriteAll(file, Patients(rng, 1));
  Analyst analyst(file, /*persons=*/false, /*gated=*/true, /*pools=*/true);
  int runs = 0;
  const auto ask = [&](const char* classes) {
    return analyst.Ask(
        LoadRunText(
            absl::StrCat(
                "data { columns: 'sbp' derive { name: 'g' expression: '",
                classes,
                "' } } "
                "describe { by: 'g' } privacy { secure_sum {} } cohort { min: "
                "3 }"),
            absl::StrCat("run", ++runs))
            .value());
  };
  EXPECT_OK(ask("cut(id, c(-1, 3, 11, 200, 999))"));
  EXPECT_OK(ask("cut(id, c(-1, 3, 11, 100, 999))"));
  EXPECT_EQ(ask("cut(id, c(-1, 6, 11, 200, 999))").message(), "held");
}

TEST(PlantedPatientTest, TheQuestionsHaveEveryWorkloadAndOption) {
  Rng rng(1, "questions", 0, "test");
  std::set<std::string> used;
  for (int i = 0; i < 30 * kKinds; ++i) {
    v1::RunConfig run;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
        RandomQuestion(i % kKinds, rng), &run));
    used.insert(WorkloadOf(run).setting);
    const std::function<void(const google::protobuf::Message&)> note =
        [&](const auto& message) {
          std::vector<const google::protobuf::FieldDescriptor*> fields;
          message.GetReflection()->ListFields(message, &fields);
          for (const auto* const field : fields) {
            used.emplace(field->full_name());
            if (field->message_type() != nullptr && !field->is_repeated())
              note(message.GetReflection()->GetMessage(message, field));
          }
        };
    note(run);
  }
  for (const Workload& workload : AllWorkloads()) {
    // The gate cannot check the code that a site has installed itself.
    const std::string setting = workload.setting;
    EXPECT_TRUE(used.contains(setting) || workload.has_app || setting == "loop")
        << setting;
  }
  std::vector types = {v1::Describe::descriptor(), v1::Newton::descriptor(),
                       v1::Trees::descriptor()};
  for (size_t i = 0; i < types.size(); ++i) {
    for (int j = 0; j < types[i]->field_count(); ++j) {
      const auto* const field = types[i]->field(j);
      EXPECT_TRUE(used.contains(std::string(field->full_name())))
          << "add " << field->full_name() << " to kQuestions";
      if (field->message_type() != nullptr)
        types.push_back(field->message_type());
    }
  }
}

}  // namespace
}  // namespace parley::planted_patient_test
