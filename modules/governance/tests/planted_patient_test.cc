// Plants one unusual patient at a site, asks random questions within a plan,
// and looks for the patient's blood pressure in all that the site sends.
#include <gmock/gmock.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/config_trainer.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/setup/load.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/description/describer.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_result.h"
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
    sites: 'north'
    end_date: '2999-01-01'
    outcomes: [ 'sbp', 'died' ]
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
      'capped'
    ]
    derive { name: 'band' expression: 'cut(age, c(0, 65, 95, Inf))' }
    derive { name: 'old' expression: 'age > 65' }
    derive { name: 'retired' expression: 'age > 65 & age < 96' }
    derive { name: 'capped' expression: 'pmin(age, 96)' }
    filter { name: 'usual' expression: 'age < 96' }
    filter { name: 'oldest' expression: 'age > 95' }
    filter { name: 'seniors' expression: 'age > 65' }
    filter { name: 'women' expression: 'sex == "F"' }
    analyses: [ DESCRIPTION, SURVIVAL_CURVES, FIT, TREES, TRAINING, EVALUATION ]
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
  const char* const ward = rng.Below(2) == 0 ? "icu" : "a";
  const char* const weight = rng.Below(2) == 0 ? "NA" : "70";
  for (int i = 0; i < visits; ++i) {
    absl::StrAppendFormat(&text, "400,97,F,%s,yes,20,%s,30,1,%.5f\n", ward,
                          weight, kSecret);
  }
  return text;
}

std::string RandomQuestion(int kind, Rng& rng) {
  const auto pick = [&rng](std::vector<std::string> all) {
    return all[rng.Below(all.size())];
  };
  const std::string data =
      "data { where: '" +
      pick({"", "", "", "", "", "usual", "oldest", "seniors", "women",
            "women & usual", "seniors & usual"}) +
      "' ";
  const std::string group =
      pick({"sex", "ward", "smoker", "band", "old", "retired"});
  const std::string terms =
      group + pick({"", "", " - 1", " * smoker", " + old", " + dose",
                    " + weight", " + age + capped"});
  const std::string linear =
      data + "formula: 'sbp ~ " + terms +
      "' } model { linear_regression {} } precision: FLOAT64 ";
  switch (kind) {
    case 0:
      return data + "columns: 'sbp' } describe { min_rows: 1 by: '" + group +
             "' }";
    case 1:
      return data +
             "columns: 'sbp' outcome: 'died' } describe { min_rows: 1 survival "
             "{ time: 'months' by: '" +
             group + "' } }";
    case 2:
      return linear + "local { newton {} }";
    case 3:
      return linear + "local { " +
             pick({"gd { steps: 1 }", "sgd { batch_size: 1 steps: 1 }",
                   "sgd { batch_size: 32 steps: 1 }"}) +
             " step_size { initial: 1 } } stop { rounds: 1 }";
    case 4:
      return linear + "evaluation { only: true } start { file: 'zeros' }";
    default:
      return data +
             "outcome: 'sbp' columns: ['age', 'dose'] } model { trees { loss: "
             "SQUARED } } stop { rounds: 1 }";
  }
}

// Plays the coordinator, and keeps every sum that the site sends.
class Analyst {
 public:
  Analyst(const std::string& file, bool persons, bool gated)
      : spec_("csv:" + file), gated_(gated) {
    site_.mutable_approval();
    if (persons) site_.set_unit_column("id");
  }

  absl::Status Ask(v1::RunConfig run) {
    PARLEY_RETURN_IF_ERROR(Pass(run, RowReader::kSurvey));
    if (run.has_describe()) return Describe(run);
    v1::RunConfig asked = run;
    asked.mutable_data()->mutable_prepare()->set_min_rows(
        std::max<int64_t>(1, gate_.threshold().min_rows));
    PARLEY_ASSIGN_OR_RETURN(const auto summary, SummarizeOwn(spec_, asked));
    const v1::ColumnSummary& outcome = summary.response(0);
    numbers_.insert(numbers_.end(),
                    {ExactSum::FromProto(outcome.sum())->ToDouble(),
                     outcome.low(), outcome.high()});
    PARLEY_RETURN_IF_ERROR(ApplySurvey({{"north", summary}}, &run).status());
    PARLEY_RETURN_IF_ERROR(Pass(run, RowReader::kTrainer));
    return run.model().has_trees() ? absl::OkStatus() : Compute(run);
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
  absl::Status Pass(const v1::RunConfig& run, RowReader reader) {
    if (!gated_) return absl::OkStatus();
    const RunData data = *DataForRun(site_, spec_, run);
    if (!gate_.Preview(data, run, reader).empty())
      return absl::CancelledError("held");
    return gate_.Admit(data, run, reader, "alice").status();
  }

  absl::Status Describe(const v1::RunConfig& run) {
    PARLEY_ASSIGN_OR_RETURN(const auto names,
                            DescribeOwn(spec_, run, gate_.threshold(), {}));
    PARLEY_ASSIGN_OR_RETURN(
        Describer describer,
        Describer::Create(DescriptionOptionsOf(run),
                          {{"north", *DecodeColumnNames(names)}}));
    while (!describer.done()) {
      const v1::DescribeQuestion question = describer.question();
      PARLEY_ASSIGN_OR_RETURN(
          const auto answer,
          DescribeOwn(spec_, run, gate_.threshold(), question));
      const DescriptionCounts counts =
          *DecodeDescription(question, answer, false);
      for (const ExactSum& sum : counts.sums)
        numbers_.push_back(sum.ToDouble());
      for (int stratum = 1; stratum <= question.classes_size() + 1; ++stratum) {
        for (const ValueBin& bin : counts.Bins(0, stratum)) {
          if (std::isfinite(bin.high)) numbers_.push_back(bin.high);
          numbers_.push_back(bin.mean.value_or(0) *
                             static_cast<double>(bin.rows));
        }
      }
      PARLEY_RETURN_IF_ERROR(describer.Take({{"north", counts}}, {"north"}));
    }
    return absl::OkStatus();
  }

  // At a model of zeros, gradients are sums of pressures, and losses are sums
  // of their squares.
  absl::Status Compute(const v1::RunConfig& run) {
    PARLEY_ASSIGN_OR_RETURN(const auto trainer,
                            gate_.Guard(MakeConfigTrainer(run, {}, spec_)));
    ParameterVector model(
        DType::kFloat64,
        run.model().features() + run.model().linear_regression().bias());
    if (run.local().has_newton()) {
      v1::FitQuestion question;
      question.set_terms(static_cast<int>(model.elements()));
      v1::Task task;
      task.set_question(question.SerializeAsString());
      PARLEY_ASSIGN_OR_RETURN(const SumAnswer answer,
                              trainer->AsSums()->Answer({task, &model}));
      for (const auto& [name, entry] : answer.sums->entries()) {
        for (const ExactSum& sum : answer.sums->Reals(name))
          numbers_.push_back(sum.ToDouble());
      }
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
  const bool gated_;
  v1::Site site_;
  Gate gate_{nullptr};
  std::vector<double> numbers_;
  std::map<double, std::string> sent_ = {{0, "nothing"}};
};

// Returns how the analyst finds the secret, or "". Counts the answers by kind.
std::string Investigate(int seed, bool gated, std::map<int, int>& answered) {
  Rng rng(seed, "patient", 0, "test");
  const int visits = seed % 3 == 0 ? 12 : 1;
  const std::string file = TestFolder() + "/rows.csv";
  WriteAll(file, Patients(rng, visits));
  Analyst analyst(file, visits > 1, gated);
  for (int i = 0; i < 36; ++i) {
    const int kind = static_cast<int>(rng.Below(6));
    const std::string question = RandomQuestion(kind, rng);
    const auto run = LoadRunText(question + kPlan, absl::StrCat("run", i));
    EXPECT_OK(run);
    if (!run.ok()) continue;
    EXPECT_THAT(DifferencesFromPlan(run->study(), *run,
                                    {"north", "alice", "", false, {}}),
                ::testing::IsEmpty());
    answered[kind] += analyst.Ask(*run).ok();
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
  for (int kind = 0; kind < 5; ++kind)
    EXPECT_GE(answered[kind], seeds / 2) << kind;
  EXPECT_EQ(answered[5], 0);
}

}  // namespace
}  // namespace parley::planted_patient_test
