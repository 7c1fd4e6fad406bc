// wire.overlap in whole simulated runs, against direct calculations.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <cmath>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "server/store/recorded_run.h"
#include "tests/unit/config/run_errors.h"
#include "tests/unit/sim/runs.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr int kClients = 3;
using Calls = std::array<std::vector<std::string>, kClients>;

// A weight, a running variance, a LOCAL number and a counter.
v1::RunConfig Scalars(int rounds, const std::string& more = "") {
  auto config = LoadRunText(absl::StrCat(R"(
      model { custom { name: "scalars" spec { dtype: FLOAT64
        tensors { name: "w" merge: MEAN }
        tensors { name: "own" merge: LOCAL }
        tensors { name: "running_var" merge: BUFFER }
        tensors { name: "count" merge: COPY } } } }
      precision: FLOAT64 start { zeros {} } wire { overlap: true }
      local { gd {} step_size { initial: 1 } } cohort { min: 3 }
      round_values { name: "share" initial: 1 factor: 0.9 }
      stop { rounds: )",
                                         rounds, " } ", more),
                            "run.textproto");
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

// Moves the weight towards a minimum that depends on the client and on its
// LOCAL number. The variance is large in round 1, and then almost 0.
class ScalarTrainer final : public Trainer {
 public:
  ScalarTrainer(int64_t client, Calls* calls)
      : minimum_(static_cast<double>(client * client)),
        calls_((*calls)[client]) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    calls_.push_back(absl::StrCat("train ", task.round));
    const absl::Span<double> x = parameters.As<double>();
    x[1] += 1;
    x[0] += task.values.at("share") * (minimum_ + 1 / x[1] - x[0]);
    x[2] = task.round == 1 ? 100 : 0.25;
    x[3] += 1;
    return TrainResult{.examples = 1, .local_steps = 1};
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    calls_.push_back(absl::StrCat("evaluate ", task.round, " with ",
                                  parameters.As<double>()[1]));
    return TrainResult{.examples = 1, .metrics = {{"loss", 0}}};
  }

 private:
  const double minimum_;
  std::vector<std::string>& calls_;
};

std::vector<double> RunScalars(const v1::RunConfig& config, Calls& calls) {
  SimulatorOptions options;
  options.config = config;
  options.say = [](LogLevel, const std::string&) {};
  options.make_trainer = [&calls](int64_t client) {
    return std::make_unique<ScalarTrainer>(client, &calls);
  };
  const auto result = Simulate(std::move(options));
  EXPECT_OK(result);
  if (!result.ok()) return {};
  const absl::Span<const double> model = result->model.As<double>();
  return {model.begin(), model.end()};
}

TEST(Overlap, FollowsItsRuleForEachKindOfTensor) {
  double model = 0;
  std::array<double, kClients> starts = {};
  for (int round = 1; round <= 6; ++round) {
    double sum = 0;
    for (int client = 0; client < kClients; ++client) {
      const double update = std::pow(0.9, round - 1) *
                            (client * client + 1.0 / round - starts[client]);
      starts[client] = model + update / 2;
      sum += update;
    }
    model += sum / kClients;
    Calls calls;
    EXPECT_THAT(RunScalars(Scalars(round), calls),
                ElementsAre(::testing::DoubleNear(model, 1e-12),
                            round == 1 ? 100 : 0.25, round));
  }
}

TEST(Overlap, TrainsEachRoundOnceAndBeforeItsTask) {
  Calls calls;
  RunScalars(Scalars(3, "evaluation { held_out: true }"), calls);
  for (const std::vector<std::string>& client : calls) {
    EXPECT_THAT(client, ElementsAre("train 1", "train 2", "evaluate 1 with 1",
                                    "train 3", "evaluate 2 with 2",
                                    "evaluate 3 with 3"));
  }
}

v1::RunConfig Skewed(int rounds, const std::vector<std::string>& sets) {
  std::vector<std::string> all = {"wire.overlap=true",
                                  absl::StrCat("stop.rounds=", rounds)};
  all.insert(all.end(), sets.begin(), sets.end());
  auto config = LoadRunText(R"(
      model { mlp { hidden: 8 } }
      data { train { mixture { rows: 240 features: 20 } } held_out: 0.2
             partition { parts: 4 dirichlet { alpha: 0.3 min_rows: 20 } } }
      local { sgd { batch_size: 5 steps: 10 } step_size { initial: 0.1 } })",
                            "run.textproto", all);
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

// A replay has other timing, and no evaluations.
TEST(Overlap, GivesTheSameBitsIfReplayed) {
  using Sets = std::vector<std::string>;
  for (const Sets& sets : {
           Sets{},
           Sets{"wire.inline_bytes=0", "wire.up=ENCODING_BFLOAT16"},
           Sets{"wire.compress.ratio=4"},
           Sets{"personal.ditto={}"},
           Sets{"personal.tensors='layer1.*'"},
           Sets{"local.momentum=0.5", "local.keep_optimizer_state=true"},
           Sets{"aggregation.median={}"},
           Sets{"cohort.deadline_seconds=0.012", "cohort.quorum=0.25"},
       }) {
    SCOPED_TRACE(::testing::PrintToString(sets));
    SimulatorOptions options;
    options.config = Skewed(8, sets);
    options.say = [](LogLevel, const std::string&) {};
    options.folder = ::testing::TempDir() + "/parley_overlap_run";
    std::filesystem::remove_all(options.folder);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult result, Simulate(options));
    EXPECT_EQ(result.status.state(), v1::FINISHED) << result.status.detail();
    ASSERT_OK_AND_ASSIGN(const RecordedRun run,
                         ReadRecordedRun(options.folder));
    std::filesystem::remove_all(options.folder);

    options.folder.clear();
    options.script = ReplayScript(run);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult again, Simulate(options));
    EXPECT_EQ(again.model.Hash(), result.model.Hash());

    options.config.mutable_wire()->set_overlap(false);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult plain, Simulate(options));
    EXPECT_NE(plain.model.Hash(), result.model.Hash());
  }
}

// Each client reaches its own minimum in every round, which is the worst case
// for a late start.
TEST(Overlap, SettlesIfLocalStepsConverge) {
  Calls calls;
  std::array<double, 2> models;
  for (int i = 0; i < 2; ++i) {
    v1::RunConfig config = Scalars(60 + i);
    config.mutable_round_values(0)->set_factor(1);
    models[i] = RunScalars(config, calls).at(0);
  }
  EXPECT_NEAR(models[0], models[1], 1e-3);
  EXPECT_NEAR(models[1], 5.0 / 3, 0.02);  // The mean of the minima.
}

TEST(Overlap, IsRefusedWithAReason) {
  for (const auto& [set, error] : std::vector<std::array<std::string, 2>>{
           {"aggregation.scaffold={}", "needs the result of the previous one"},
           {"aggregation.fed_buff.size=2", "aggregation.fed_buff"},
           {"aggregation.momentum={}", "can make training diverge"},
           {"aggregation.adam={}", "can make training diverge"},
           {"aggregation.yogi={}", "can make training diverge"},
           {"aggregation.plain.step_size=2", "a server step size above 1"},
           {"cohort.fraction=0.5", "cohort.fraction below 1"},
           {"cohort.max=3", "cohort.max"},
           {"evaluation.only=true", "evaluation.only"},
           {"local.newton={}", "local.newton"},
           {"local.step_size.loss_normalised={}", "local.step_size.loss_norm"},
           {"diagnostics.direction_gap={}", "diagnostics.direction_gap"},
           {"privacy.secure_sum={}", "privacy.secure_sum"},
           {"privacy.dp.epsilon=1", "privacy.dp"},
       }) {
    EXPECT_THAT(
        ErrorsOf(kGood, {"wire.overlap=true", set}),
        testing::AllOf(
            testing::ContainsRegex(
                "wire.overlap cannot be combined|combined with wire.overlap"),
            HasSubstr(error)));
  }
  EXPECT_THAT(ErrorsAdding("wire { overlap: true } gossip {}"),
              HasSubstr("wire cannot be combined with gossip"));
  EXPECT_EQ(ErrorsOf(kGood, {"wire.overlap=true", "aggregation.adagrad={}"}),
            "");
}

}  // namespace
}  // namespace parley
