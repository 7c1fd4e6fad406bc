// Runs with `loop` under failures, in virtual time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>

#include "absl/strings/str_cat.h"
#include "client/sdk/loop_trainer.h"
#include "common/costs/explain.h"
#include "common/features/fragments.h"
#include "common/files/parameter_file.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "tests/rules/federation.h"
#include "tests/support/status_matchers.h"

namespace parley::rules::loop_test {
namespace {

using ::testing::HasSubstr;

constexpr int kRounds = 30;
constexpr char kRun[] = R"(
    model { custom { spec { tensors { name: "w" shape: [1, 50, 7] }
                            tensors { name: "scale" }
                            tensors { name: "running_var" shape: 30 } } } }
    loop { steps: 2 fragments: 3 } cohort { min: 4 } stop { rounds: 30 })";

float ChangeOf(int64_t element) { return static_cast<float>(element % 5 + 1); }

// All sites make the same change, so the result does not depend on who counts.
class ConstantLoop final : public Trainer, private LoopTrainer {
 public:
  // The first fragment changes `first` times as much as the others.
  ConstantLoop(World* world, absl::Duration time, float first)
      : world_(*world), time_(time), first_(first) {}
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::InternalError("unexpected training");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::InternalError("unexpected evaluation");
  }
  LoopTrainer* AsLoop() override { return this; }

 private:
  absl::StatusOr<TrainResult> TrainFragment(const TrainTask& task,
                                            const Exchange& exchange) override {
    EXPECT_NE(std::exchange(round_, task.round), task.round)
        << "a loop cannot repeat a round";
    world_.Spend(time_);
    for (int64_t i = exchange.begin; i < exchange.end; ++i) {
      exchange.trained.As<float>()[i - exchange.begin] =
          exchange.model.As<float>()[i] +
          ChangeOf(i) * (exchange.begin == 0 ? first_ : 1);
    }
    return TrainResult{.examples = 2, .local_steps = 2};
  }
  void End(const absl::Status&) override {}

  World& world_;
  const absl::Duration time_;
  const float first_;
  int64_t round_ = 0;
};

SiteOptions Loop(Federation& run, absl::Duration time = absl::Seconds(10),
                 float first = 1) {
  return {.trainer = [&run, time, first](const v1::RunConfig&,
                                         std::optional<int32_t>) {
    return std::make_unique<ConstantLoop>(&run.world(), time, first);
  }};
}

void Start(Federation& run, absl::Duration slowest = absl::Seconds(10)) {
  ASSERT_OK(run.StartCoordinator());
  for (const char* name : {"a", "b", "c"}) run.StartSite(name, Loop(run));
  run.StartSite("d", Loop(run, slowest));
}

// Checks the model, and returns the rounds.
std::vector<RoundReport> Finish(Federation& run) {
  const v1::RunStatus end = run.RunToEnd();
  EXPECT_EQ(end.state(), v1::FINISHED) << end.detail();
  const auto model =
      LoadParameters(run.run_folder() + "/model.safetensors",
                     *ModelSpecOf(*LoadRunText(kRun, "run.textproto")));
  EXPECT_OK(model);
  for (int64_t i = 0; model.ok() && i < model->elements(); ++i) {
    EXPECT_NEAR(model->As<float>()[i], ChangeOf(i) * kRounds / 3, 0.1) << i;
    if (::testing::Test::HasFailure()) break;
  }
  return ReadMetrics(run.run_folder() + "/metrics.jsonl").value();
}

class LoopRun : public ::testing::TestWithParam<const char*> {};

TEST_P(LoopRun, ANewcomerCostsNoTimeAndAKilledSiteOneLease) {
  Federation run(kRun, {GetParam()});
  Start(run);
  run.RunFor(absl::Seconds(45));
  run.StartSite("e", Loop(run));
  run.RunFor(absl::Seconds(50));
  EXPECT_EQ(run.status().round(), 10);
  EXPECT_EQ(run.status().asked(), 5);
  run.KillSite("a");
  run.RunFor(absl::Seconds(60));
  EXPECT_GE(run.status().round(), 15);
  RunWarnings warnings(*LoadRunText(kRun, "run.textproto"));
  for (const RoundReport& round : Finish(run)) warnings.Add(round);
  EXPECT_THAT(warnings.Get(), ::testing::Contains(HasSubstr("a (9), e (25)")));
  EXPECT_THAT(run.site("e").log, HasSubstr("catch-up of round 5"));
  EXPECT_THAT(run.site("e").log, ::testing::Not(HasSubstr("whole model")));
}

TEST_P(LoopRun, AHungSiteCostsOneDeadline) {
  Federation run(kRun, {GetParam(), "cohort.deadline_seconds=20"});
  Start(run, absl::Minutes(20));
  run.RunFor(absl::Seconds(205));
  EXPECT_EQ(run.status().round(), 20);
  Finish(run);
}

TEST_P(LoopRun, ASiteThatIsAlwaysLateIsAskedEverMoreRarely) {
  Federation run(kRun, {GetParam(), "cohort.deadline_seconds=20"});
  Start(run, absl::Seconds(21));
  run.RunFor(absl::Seconds(10 * (kRounds + 4) + 5));
  EXPECT_EQ(run.status().state(), v1::FINISHED);
}

TEST_P(LoopRun, SurvivesRandomFailures) {
  const int seeds = std::getenv("PARLEY_EVERY_QUESTION") != nullptr ? 100 : 2;
  for (int seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Rng rng(seed, GetParam());
    Federation run(kRun,
                   {GetParam(), seed % 2 ? "seed=1" : "wire.inline_bytes=0"},
                   /*has_standby=*/true);
    Start(run);
    for (int fault = 0; fault < 6; ++fault) {
      // Most faults strike within the few milliseconds of an exchange.
      const int answers =
          run.site("a").answers + 1 + static_cast<int>(rng.Below(3));
      if (!run.RunUntil([&] { return run.site("a").answers >= answers; }))
        break;
      run.RunFor(absl::Microseconds(rng.Below(8000)));
      if (run.status().round() > kRounds - 5) break;
      const std::string site(1, "abcd"[rng.Below(4)]);
      switch (rng.Below(5)) {
        case 0:
          ASSERT_OK(run.TakeOver());
          break;
        case 1:
          run.KillSite(site);
          run.StartSite(site, Loop(run));
          break;
        case 2:
          run.StartSite(absl::StrCat("new", fault), Loop(run));
          break;
        case 3:
          run.machine(site).Shake(absl::Seconds(30));
          break;
        default:
          run.machine(site).Cut(Way::kToCoordinator, absl::Seconds(30));
      }
    }
    Finish(run);
  }
}

INSTANTIATE_TEST_SUITE_P(Loop, LoopRun,
                         ::testing::Values("aggregation.fed_avg={}",
                                           "wire.compress.ratio=2",
                                           "privacy.secure_sum={}"));

TEST(LoopRules, WorksWithARobustStrategyAndANarrowEncoding) {
  Federation run(kRun, {"aggregation.median={}", "wire.down=ENCODING_BFLOAT16",
                        "wire.up=ENCODING_BFLOAT16"});
  Start(run);
  EXPECT_EQ(Finish(run).back().bytes_down, 4 * 126 * 2);
}

TEST(LoopRules, EachFragmentOfASecureSumHasItsOwnScale) {
  Federation run(kRun, {"privacy.secure_sum={}"});
  ASSERT_OK(run.StartCoordinator());
  for (const char* name : {"a", "b", "c", "d"})
    run.StartSite(name, Loop(run, absl::Seconds(10), /*first=*/1000));
  ASSERT_EQ(run.RunToEnd().state(), v1::FINISHED);
  // A void sum would be uploaded twice.
  const auto rounds = ReadMetrics(run.run_folder() + "/metrics.jsonl").value();
  EXPECT_EQ(rounds[6].bytes_up, rounds[7].bytes_up);
}

TEST(LoopRules, AResumedRunWaitsForScriptsThatStartSlowly) {
  Federation run(kRun, {});
  Start(run);
  run.RunFor(absl::Seconds(25));
  for (const char* name : {"a", "b", "c", "d"}) run.KillSite(name);
  run.CrashCoordinator();
  ASSERT_OK(run.StartCoordinator());
  run.RunFor(absl::Minutes(5));
  for (const char* name : {"a", "b", "c", "d"}) {
    run.StartSite(name, Loop(run));
    run.RunFor(absl::Seconds(5));
  }
  for (const RoundReport& round : Finish(run))
    EXPECT_EQ(round.counted.size(), 4);
}

TEST(LoopRules, ExplainStatesTheMemoryPerParameter) {
  const v1::RunConfig config =
      *LoadRunText(kRun, "run.textproto",
                   {"model.custom.spec.tensors[0].shape=[7000000, 1000]",
                    "loop.fragments=8", "aggregation.momentum={}"});
  const std::string text = Explain(config, *ComputeCosts(config));
  EXPECT_THAT(text, HasSubstr("4.5 bytes per parameter, beyond"));
  EXPECT_THAT(text, HasSubstr("52.2 GiB, 8.0 bytes per parameter"));
}

TEST(LoopRules, FragmentsEndWithWholeRows) {
  const v1::RunConfig config = *LoadRunText(kRun, "run.textproto");
  const auto fragments = FragmentsOf(config, *ModelSpecOf(config));
  ASSERT_EQ(fragments.size(), 3);
  EXPECT_EQ(fragments[1].spec.ToString(), "float32;w[1,18,7]mean;");
  EXPECT_EQ(fragments[2].spec.ToString(),
            "float32;w[1,14,7]mean;scale[]mean;running_var[30]mean;");
}

TEST(LoopRules, RefusesWhatALoopCannotDo) {
  for (const auto& [set, error] : std::map<std::string, std::string>{
           {"loop={}", "loop.steps"},
           {"loop.delay=2", "must be below loop.steps"},
           {"loop.fragments=100", "too few rows"},
           {"stop.rounds=2", "at least loop.fragments"},
           {"local.gd={}", "own optimizers"},
           {"wire.overlap=true", "set loop.delay"},
           {"model.custom.spec.tensors[1].merge=LOCAL", "no LOCAL tensors"},
           {"cohort.check_in_seconds=9", "other devices"}}) {
    EXPECT_THAT(
        std::string(LoadRunText(kRun, "x.textproto", {set}).status().message()),
        HasSubstr(error));
  }
}

TEST(LoopRules, ASitesLimitsApplyToEachRound) {
  for (const auto& [limit, allowed] :
       std::map<std::string, bool>{{"max_local_steps: 1", false},
                                   {"max_update_bytes: 515", false},
                                   {"max_update_bytes: 516", true}}) {
    Federation run(kRun, {"cohort.min=1"});
    ASSERT_OK(run.StartCoordinator());
    SiteOptions site = Loop(run);
    site.site_file = limit;
    run.StartSite("a", site);
    run.RunFor(absl::Seconds(35));
    EXPECT_EQ(run.site("a").answers, allowed ? 3 : 0) << limit;
  }
}

}  // namespace
}  // namespace parley::rules::loop_test
