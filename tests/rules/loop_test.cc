// Runs with `loop` under failures, in virtual time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>

#include "absl/strings/str_cat.h"
#include "common/costs/explain.h"
#include "common/features/fragments.h"
#include "common/files/parameter_file.h"
#include "common/report/metrics_log.h"
#include "common/report/run_warnings.h"
#include "common/report/site_status.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "common/wire/warnings.h"
#include "server/run/reception.h"
#include "server/run/step_watch.h"
#include "tests/rules/federation.h"
#include "tests/rules/virtual_loop.h"
#include "tests/support/status_matchers.h"
#include "tests/support/warning_texts.h"

namespace parley::rules::loop_test {
namespace {

using ::testing::HasSubstr;

constexpr int kRounds = 30;
constexpr char kRun[] = R"(
    model { custom { spec { tensors { name: "w" shape: [1, 50, 7] }
                            tensors { name: "scale" }
                            tensors { name: "running_var" shape: 30 } } } }
    loop { steps: 2 fragments: 3 } cohort { min: 4 } stop { rounds: 30 })";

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
  EXPECT_THAT(TextsOf(warnings.Get()),
              ::testing::Contains(HasSubstr("a (9), e (25)")));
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

TEST_P(LoopRun, AStallIsShownAndBoundedByDefault) {
  Federation run(kRun, {GetParam()});
  Start(run, absl::Minutes(20));
  run.RunFor(absl::Seconds(110));
  EXPECT_EQ(run.status().round(), 1);
  EXPECT_THAT(run.status().detail(), HasSubstr("d (no step since"));
  run.RunFor(absl::Seconds(130));
  EXPECT_GE(run.status().round(), 10);
  v1::ListSitesReply sites;
  v1::SiteStatus& d = *sites.add_site();
  d.set_name("d");
  d.set_connected(true);
  d.add_runs(run.status().run());
  AddSiteTasks({run.status()}, &sites);
  EXPECT_EQ(d.state(), "stalled");
  Finish(run);
}

TEST_P(LoopRun, IdenticalUpdatesCauseAWarning) {
  Federation run(kRun, {GetParam(), "stop.rounds=3"});
  Start(run);
  EXPECT_THAT(TextsOf(WarningsIn(run.RunToEnd().warnings())),
              ::testing::ElementsAre(
                  HasSubstr("sites a, b, c, d: updates were identical")));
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

TEST(LoopRules, TheLimitOfAStallFollowsThePausesOfTheLastDay) {
  StepWatch watch(*LoadRunText(kRun, "run.textproto"));
  const auto at = [](int minutes) {
    return absl::UnixEpoch() + absl::Minutes(minutes);
  };
  for (int minute = 0; minute <= 60; ++minute) {
    EXPECT_FALSE(watch.HasStalled("slow", at(minute)));
    watch.OnWorking("slow", minute / 100.0, at(minute));
  }
  watch.OnWorking("slow", 0.6, at(62));
  EXPECT_TRUE(watch.HasStalled("slow", at(63)));
  watch.OnWorking("other", 1, at(61));
  watch.OnWorking("slow", 0.7, at(70));  // Both have evaluated.
  watch.Forget("other");
  EXPECT_FALSE(watch.HasStalled("slow", at(89)));
  EXPECT_TRUE(watch.HasStalled("slow", at(91)));
  watch.OnWorking("slow", 0.8, at(300));  // It has hung.
  EXPECT_TRUE(watch.HasStalled("slow", at(341)));
  watch.OnWorking("other", 0, at(2000));
  EXPECT_TRUE(watch.HasStalled("other", at(2003)));
}

TEST(LoopRules, PartsLastThroughRestarts) {
  Federation run(kRun, {"loop.parts=5"});
  std::map<std::string, std::set<int>> parts;
  const auto start = [&](const std::string& name) {
    run.StartSite(name, {.trainer = [&, name](const v1::RunConfig& config,
                                              std::optional<int32_t> part) {
                    parts[name].insert(part.value_or(-1));
                    return Loop(run).trainer(config, part);
                  }});
    run.RunFor(absl::Seconds(2));
  };
  ASSERT_OK(run.StartCoordinator());
  for (const char* name : {"d", "c", "b", "a"}) start(name);
  run.RunFor(absl::Seconds(25));
  for (const char* name : {"a", "b", "c", "d"}) run.KillSite(name);
  run.CrashCoordinator();
  ASSERT_OK(run.StartCoordinator());
  run.RunFor(absl::Minutes(5));
  for (const char* name : {"a", "b", "c", "d"}) start(name);
  EXPECT_THAT(TextsOf(WarningsIn(run.RunToEnd().warnings())),
              ::testing::Contains(HasSubstr("4 of the 5 parts")));
  EXPECT_EQ(parts,
            (decltype(parts){{"a", {3}}, {"b", {2}}, {"c", {1}}, {"d", {0}}}));
}

TEST(LoopRules, ARefusedSpareSiteDoesNotMakeTheOthersWait) {
  Federation run(kRun, {"loop.parts=4"});
  Start(run);
  run.RunFor(absl::Seconds(25));
  run.StartSite("e", Loop(run));
  run.RunFor(absl::Seconds(2));
  run.KillSite("e");
  run.KillSite("a");
  run.RunFor(absl::Seconds(60));
  EXPECT_GE(run.status().round(), 6);
}

TEST(LoopRules, AFigureIsShownWithItsRound) {
  LoopFigures figures(*LoadRunText(kRun, "run.textproto"));
  RoundReport round;
  round.round = 3;
  round.training = {
      {.client = "a", .measures = {{kIdleShare, 0.5}, {"validation_loss", 9}}}};
  figures.Add(round);
  round.round = 7;
  round.training[0].measures.clear();
  figures.Add(round);
  v1::RunStatus status;
  figures.Describe(status);
  EXPECT_THAT(SiteFiguresTable(status).at(1),
              ::testing::ElementsAre("a", "7", "-", "-", "-", "-", "9", "3"));
}

// 100 steps of 1 s and a wait of 100 s. 1,900 steps make the wait 5 % of 2,000
// s.
TEST(LoopRules, TheAdviceFollowsFromTheSlowestSitesWait) {
  LoopFigures figures(*LoadRunText(kRun, "run.textproto", {"loop.steps=100"}));
  RoundReport round;
  round.training = {{.client = "a", .measures = {{kIdleShare, 0.5}}},
                    {.client = "b", .measures = {{kIdleShare, 0.9}}}};
  figures.Add(round);
  EXPECT_THAT(figures.Advice(),
              ::testing::AllOf(HasSubstr("{ steps: 1900 }"),
                               HasSubstr("{ steps: 240 delay: 120 }"),
                               HasSubstr("max_seconds")));
}

TEST(LoopRules, ALargeModelGetsMoreTimeForItsFinalDownload) {
  Registry registry({.lease = absl::Seconds(15)});
  EffectOutbox<std::variant<effect::Send, effect::EndSession, effect::Say>> out(
      "run", 1);
  out.now = absl::UnixEpoch();
  v1::ServerMessage welcome;
  welcome.mutable_registered()->set_heartbeat_ms(5000);
  Reception reception(welcome, absl::Seconds(15), &registry, &out, nullptr, {});
  event::SessionOpened opened = {1};
  reception.Open(opened);
  event::MessageReceived hello = {1};
  hello.message.mutable_register_()->set_name("a");
  hello.message.mutable_register_()->add_features("final_model");
  reception.Identify(*reception.Hear(hello).session, hello.message.register_());
  v1::Goodbye goodbye;
  goodbye.set_final_model(v1::Goodbye::OFFERED);
  reception.Close(goodbye, {.model_bytes = 28'000'000'000, .delivers = true});
  out.now += absl::Hours(7);
  EXPECT_TRUE(reception.Delivers());
  out.now += absl::Hours(2);
  EXPECT_FALSE(reception.Delivers());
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
