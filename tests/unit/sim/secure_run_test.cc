// Secure sums in whole simulated runs, against plain runs and against a direct
// calculation in the same integers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <filesystem>

#include "server/store/recorded_run.h"
#include "tests/unit/sim/runs.h"

namespace parley {
namespace {

constexpr char kSecureLine[] = " privacy { secure_sum {} }";

SimulatorOptions OptionsOf(const std::string& text) {
  SimulatorOptions options;
  const auto config = LoadRunText(text, "run.textproto");
  EXPECT_OK(config);
  options.config = config.value_or(v1::RunConfig());
  return options;
}

// Client i has i + 1 rows. The tensors are w[5], running_var[2] and count[1].
class FormulaTrainer final : public Trainer {
 public:
  FormulaTrainer(int64_t client, double growth)
      : client_(client), growth_(growth) {}

  float Next(int64_t round, size_t i, float x) const {
    const double size = (i >= 5 ? 1e6 : 1) * std::pow(growth_, round);
    return static_cast<float>(
        x + size * std::sin(static_cast<double>(client_ * 7 + round * i)));
  }
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& w) override {
    for (size_t i = 0; i < 8; ++i) {
      w.As<float>()[i] = Next(task.round, i, w.As<float>()[i]);
    }
    return TrainResult{static_cast<double>(client_ + 1), 1};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return TrainResult{};
  }

 private:
  const int64_t client_;
  const double growth_;
};

SimulatorOptions FormulaRun(const std::string& more, double growth) {
  SimulatorOptions options = OptionsOf(absl::StrCat(
      "model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } "
      "tensors { name: 'running_var' shape: 2 } "
      "tensors { name: 'count' shape: 1 merge: COPY } } } } "
      "stop { rounds: 6 } cohort { min: 5 } ",
      more, kSecureLine));
  options.make_trainer = [growth](int64_t client) {
    return std::make_unique<FormulaTrainer>(client, growth);
  };
  return options;
}

TEST(SecureRun, EqualsTheUnmaskedSumInTheSameEncoding) {
  std::vector<float> model(8);
  int limits[2] = {};
  for (int round = 1; round <= 6; ++round) {
    for (const int group : {0, 1}) {
      const size_t begin = group == 0 ? 0 : 5, end = group == 0 ? 5 : 7;
      const auto weighted = [&](int client, size_t i) {
        const float next = FormulaTrainer(client, 0.7).Next(round, i, model[i]);
        return (client + 1.0) * (next - model[i]);
      };
      double largest = 0;
      for (int client = 0; client < 5; ++client) {
        for (size_t i = begin; i < end; ++i) {
          largest = std::max(largest, std::abs(weighted(client, i)));
        }
      }
      const int next_limit =
          static_cast<int>(std::ceil(std::log2(largest))) + 4;
      const double step =
          std::ldexp(1, (round == 1 ? next_limit : limits[group]) + 3 - 31);
      limits[group] = next_limit;
      for (size_t i = begin; i < end; ++i) {
        double sum = 0;
        for (int client = 0; client < 5; ++client) {
          // Running statistics also send what the rounding has lost.
          const double units = weighted(client, i) / step;
          sum += group == 0 ? std::nearbyint(units) : units;
        }
        model[i] = static_cast<float>(model[i] + sum * (step / 15));
      }
    }
  }
  for (const char* wire : {"", "wire { inline_bytes: 0 }"}) {
    ASSERT_OK_AND_ASSIGN(const auto result, Simulate(FormulaRun(wire, 0.7)));
    EXPECT_THAT(result.model.As<float>(), ::testing::ElementsAreArray(model));
  }
}

TEST(SecureRun, SumsUpdatesThatOutgrowTheScaleInFull) {
  // The larger growth is beyond the exponents that a sum of updates counts.
  for (const auto& [growth, rounds] : {std::pair(1e2, 6), {1e10, 3}}) {
    SimulatorOptions options = FormulaRun("", growth);
    options.config.mutable_stop()->set_rounds(rounds);
    options.folder = ::testing::TempDir() + "/parley_void_sums";
    std::filesystem::remove_all(options.folder);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult result, Simulate(options));
    for (size_t i = 0; i < 7; ++i) {
      double expected = 0;
      for (int round = 1; round <= rounds; ++round) {
        for (int client = 0; client < 5; ++client) {
          expected += (client + 1) / 15.0 *
                      FormulaTrainer(client, growth).Next(round, i, 0);
        }
      }
      EXPECT_NEAR(result.model.As<float>()[i] / expected, 1, 1e-4) << i;
    }
    ASSERT_OK_AND_ASSIGN(const auto run, ReadRecordedRun(options.folder));
    std::filesystem::remove_all(std::exchange(options.folder, ""));
    options.script = ReplayScript(run);
    ASSERT_OK_AND_ASSIGN(const SimulatorResult again, Simulate(options));
    EXPECT_EQ(again.model.Hash(), result.model.Hash());
  }
}

TEST(SecureRun, EqualsAPlainRunIfTheUpdatesJump) {
  // A rarely selected client changes its control variate a lot, or is large.
  for (const char* more :
       {"consecutive {} } } aggregation { scaffold {} } stop { rounds: 130 }",
        "power_law { exponent: 2 } } } stop { rounds: 30 }"}) {
    const std::string text = absl::StrCat(
        "model { linear_regression {} } precision: FLOAT64 data { train { "
        "regression { rows: 600 features: 5 true_models: 20 } } "
        "partition { parts: 20 ",
        more,
        " local { gd { steps: 5 } step_size { initial: 0.05 } } "
        "cohort { max: 3 }");
    EXPECT_THAT(ModelOf(OptionsOf(text + kSecureLine).config),
                ::testing::Pointwise(::testing::DoubleNear(1e-10),
                                     ModelOf(OptionsOf(text).config)));
  }
}

TEST(SecureRun, SumsZerosAndFailsIfTheModelNeverChanges) {
  ASSERT_OK_AND_ASSIGN(const auto result, Simulate(FormulaRun("", 0)));
  EXPECT_EQ(result.status.state(), v1::FAILED);
  EXPECT_THAT(result.status.detail(), ::testing::HasSubstr("has not changed"));
  EXPECT_EQ(result.status.round(), 6);
}

constexpr char kMixtureRun[] =
    "model { softmax {} } local { sgd {} step_size { initial: 0.1 } } "
    "data { train { mixture { rows: 600 features: 5 classes: 3 separation: 1 } "
    "}"
    " partition { parts: 6 power_law {} } held_out: 0.3 } stop { rounds: 4 } ";

TEST(SecureRun, ReportsWhatAPlainRunDoesButNothingByClient) {
  for (const char* more :
       {"", "aggregation { uniform {} adam {} }", "cohort { fraction: 0.6 }",
        "precision: FLOAT64", "aggregation { scaffold {} }"}) {
    RoundReport last[2];
    for (const int secure : {0, 1}) {
      SimulatorOptions options =
          OptionsOf(absl::StrCat(kMixtureRun, more, secure ? kSecureLine : ""));
      options.on_round = [&](const RoundReport& r) { last[secure] = r; };
      ASSERT_OK(Simulate(options));
    }
    const auto& [plain, secure] = last;
    EXPECT_EQ(secure.counted, plain.counted) << more;
    EXPECT_NEAR(secure.train_loss.value_or(0), plain.train_loss.value_or(9),
                1e-5);
    EXPECT_NEAR(secure.held_out.loss.value_or(0),
                plain.held_out.loss.value_or(9), 1e-5);
    EXPECT_EQ(secure.held_out.confusion, plain.held_out.confusion);
    EXPECT_NEAR(secure.held_out.measures.at("auc"),
                plain.held_out.measures.at("auc"),
                secure.held_out.measures.at("auc_error") +
                    plain.held_out.measures.at("auc_error"));
    EXPECT_TRUE(secure.evaluations.empty());
  }
}

TEST(SecureRun, ScaffoldReachesTheSolutionOfAPlainRun) {
  const std::string text =
      "model { linear_regression { bias: false } } precision: FLOAT64 "
      "data { train { regression { rows: 120 features: 4 noise: 1 } } "
      "partition { parts: 5 power_law {} } } cohort { fraction: 0.6 } "
      "local { gd { steps: 20 } step_size { initial: 0.01 } } "
      "aggregation { scaffold {} } stop { rounds: 60 }";
  const auto plain = ModelOf(OptionsOf(text).config);
  EXPECT_THAT(ModelOf(OptionsOf(text + kSecureLine).config),
              ::testing::Pointwise(::testing::DoubleNear(1e-12), plain));
}

TEST(SecureRun, ReplaysRoundsThatLeftClientsOut) {
  SimulatorOptions options = OptionsOf(absl::StrCat(
      kMixtureRun, "cohort { max: 3 over_selection: 0.3 }", kSecureLine));
  options.speed_spread = 10;
  options.folder = ::testing::TempDir() + "/parley_secure_run";
  std::filesystem::remove_all(options.folder);
  ASSERT_OK_AND_ASSIGN(const SimulatorResult result, Simulate(options));
  ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(options.folder));
  std::filesystem::remove_all(std::exchange(options.folder, ""));
  const RecordedRound& round = run.rounds.at(2);
  EXPECT_EQ(round.opened.cohort_size(), 4);
  EXPECT_EQ(round.opened.needed(), 3);
  EXPECT_EQ(round.counted.size(), 3);
  const v1::RoundCommitted record =
      round.committed.value_or(v1::RoundCommitted());
  EXPECT_EQ(record.totals_size(), 2);
  for (const v1::TaskOutcome& outcome : record.outcomes()) {
    EXPECT_EQ(outcome.weight(), 0);
    EXPECT_TRUE(outcome.scalars().empty());
  }
  options.script = ReplayScript(run);
  ASSERT_OK_AND_ASSIGN(const SimulatorResult again, Simulate(options));
  EXPECT_EQ(again.model.Hash(), result.model.Hash());
}

}  // namespace
}  // namespace parley
