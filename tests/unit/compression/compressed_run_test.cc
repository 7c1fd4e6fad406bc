// wire.compress in whole simulated runs.
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "common/costs/explain.h"
#include "common/features/compression.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "common/wire/coded_payload.h"
#include "server/store/recorded_run.h"
#include "tests/support/status_matchers.h"
#include "tools/sim/simulator.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

constexpr int64_t kWeights = 4000;
constexpr int64_t kVariances = 8;
constexpr int64_t kShared = kWeights + kVariances + 1;

constexpr char kCustomRun[] = R"(
  model { custom { name: "m" spec {
    tensors { name: "w" shape: 4000 }
    tensors { name: "norm.running_var" shape: 8 }
    tensors { name: "steps" merge: COPY }
    tensors { name: "own" shape: 3 merge: LOCAL } } } }
  cohort { min: 2 } stop { rounds: 6 } wire { compress { ratio: 20 } })";

// A model of 1,010 parameters.
constexpr char kSoftmaxRun[] = R"(
  model { softmax {} }
  data { train { mixture { rows: 360 features: 100 classes: 10 } }
         partition { parts: 6 } }
  local { sgd { batch_size: 20 epochs: 1 } step_size { initial: 0.1 } }
  stop { rounds: 8 } wire { compress { ratio: 12 } })";

struct Observed {
  SimulatorResult result;
  std::vector<RoundReport> rounds;
  std::string warnings;
  std::string log;

  uint64_t hash() const { return result.model.Hash(); }
};

SimulatorOptions OptionsOf(const char* text,
                           const std::vector<std::string>& overrides = {}) {
  const auto config = LoadRunText(text, "run.textproto", overrides);
  EXPECT_OK(config);
  SimulatorOptions options;
  options.config = config.value_or(v1::RunConfig());
  return options;
}

Observed Observe(SimulatorOptions options) {
  Observed seen;
  options.on_round = [&seen](const RoundReport& round) {
    seen.rounds.push_back(round);
  };
  options.say = [&seen](LogLevel level, const std::string& text) {
    absl::StrAppend(level == LogLevel::kInfo ? &seen.log : &seen.warnings, text,
                    "\n");
  };
  absl::StatusOr<SimulatorResult> result = Simulate(std::move(options));
  EXPECT_OK(result);
  if (result.ok()) seen.result = *std::move(result);
  EXPECT_EQ(seen.result.status.state(), v1::FINISHED)
      << seen.result.status.detail();
  return seen;
}

// Moves the weights halfway to the client's target, and shrinks the variances
// far below any quantization step.
template <typename T>
void TrainByFormula(int64_t client, int64_t round, absl::Span<T> x) {
  Rng rng(3, "", client, "target");
  for (int64_t i = 0; i < kWeights; ++i) {
    x[i] += (static_cast<T>(rng.Normal()) - x[i]) / 2;
  }
  for (int64_t i = kWeights; i < kWeights + kVariances; ++i) {
    x[i] = std::ldexp(T{1}, static_cast<int>(-3 * round));
  }
  x[kShared - 1] = static_cast<T>(1001 * round);
}

class FormulaTrainer final : public Trainer {
 public:
  explicit FormulaTrainer(int64_t client) : client_(client) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& x) override {
    if (x.dtype() == DType::kFloat32) {
      TrainByFormula(client_, task.round, x.As<float>());
    } else {
      TrainByFormula(client_, task.round, x.As<double>());
    }
    return TrainResult{.examples = 1, .local_steps = 1};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return TrainResult{.examples = 1, .metrics = {{"loss", 1}}};
  }

 private:
  const int64_t client_;
};

SimulatorOptions FormulaRun(const std::vector<std::string>& overrides) {
  SimulatorOptions options = OptionsOf(kCustomRun, overrides);
  options.make_trainer = [](int64_t client) {
    return std::make_unique<FormulaTrainer>(client);
  };
  return options;
}

// Returns base + Q(change + residual), and leaves the rest in `residual`.
template <typename T>
std::vector<T> AddWithFeedback(const Codec& codec, const std::vector<T>& base,
                               const std::vector<T>& change,
                               ParameterVector& residual) {
  ParameterVector update(DTypeOf<T>(), kShared);
  std::ranges::copy(change, update.As<T>().begin());
  ParameterVector sum(DTypeOf<T>(), kShared);
  std::ranges::copy(base, sum.As<T>().begin());
  EXPECT_OK(codec.Apply(
      codec.EncodeWithFeedback(update, &residual).value_or(""), &sum));
  return {sum.As<T>().begin(), sum.As<T>().end()};
}

template <typename T>
void ExpectTheModelOfPlainLoops(const std::vector<std::string>& overrides) {
  const SimulatorOptions options = FormulaRun(overrides);
  ASSERT_OK_AND_ASSIGN(const ParameterSpec spec, ModelSpecOf(options.config));
  const auto only = [](const std::vector<Codec>& codecs) {
    return codecs.empty() ? std::nullopt : std::optional(codecs[0]);
  };
  const auto up = only(UploadCodecs(options.config, spec));
  const auto down = only(DownloadCodecs(options.config, spec));
  const std::vector<T> zeros(kShared);
  std::vector<T> x = zeros;
  std::vector<ParameterVector> residuals;  // Two clients, and the coordinator.
  for (int i = 0; i < 3; ++i) residuals.emplace_back(DTypeOf<T>(), kShared);
  for (int64_t round = 1; round <= 6; ++round) {
    std::vector<double> mean(kShared);
    for (int64_t client = 0; client < 2; ++client) {
      std::vector<T> change = x;
      TrainByFormula(client, round, absl::MakeSpan(change));
      for (int64_t i = 0; i + 1 < kShared; ++i) change[i] -= x[i];
      if (up) change = AddWithFeedback(*up, zeros, change, residuals[client]);
      for (int64_t i = 0; i < kShared; ++i) mean[i] += change[i] / 2.0;
    }
    std::vector<T> next(kShared);
    std::vector<T> step(kShared);
    for (int64_t i = 0; i + 1 < kShared; ++i) {
      next[i] = static_cast<T>(x[i] + mean[i]);
      step[i] = next[i] - x[i];
    }
    next.back() = step.back() = static_cast<T>(1001 * round);
    x = down ? AddWithFeedback(*down, x, step, residuals[2]) : next;
  }
  const Observed seen = Observe(options);
  const absl::Span<const T> model = seen.result.model.As<T>();
  EXPECT_TRUE(std::ranges::equal(model, x)) << overrides[0];
  EXPECT_EQ(model[kWeights], std::ldexp(T{1}, -18));
  EXPECT_EQ(model.back(), 6006);
}

TEST(CompressedRun, FollowsTheErrorFeedbackRecursions) {
  for (const char* direction : {"BOTH", "UP", "DOWN"}) {
    const std::string set = absl::StrCat("wire.compress.direction=", direction);
    ExpectTheModelOfPlainLoops<float>({set});
    ExpectTheModelOfPlainLoops<double>({set, "precision=FLOAT64"});
  }
}

TEST(CompressedRun, ConvergesToTheUncompressedModel) {
  SimulatorOptions options = FormulaRun({"stop.rounds=60"});
  const Observed coded = Observe(options);
  options.config.mutable_wire()->clear_compress();
  const Observed plain = Observe(options);
  double error = 0;
  double norm = 0;
  for (int64_t i = 0; i < kWeights; ++i) {
    const double exact = plain.result.model.As<float>()[i];
    error += std::pow(coded.result.model.As<float>()[i] - exact, 2);
    norm += exact * exact;
  }
  EXPECT_LT(error, 0.1 * norm);
}

// An epoch nearly solves this problem, so clients send again what is waiting in
// a residual. Undamped error feedback diverges.
TEST(CompressedRun, ConvergesIfLocalTrainingContractsStrongly) {
  constexpr char kRegression[] = R"(
    model { linear_regression {} }
    data { train { regression { rows: 6000 features: 1500 } }
           partition { parts: 2 } }
    local { sgd { batch_size: 50 epochs: 1 } step_size { initial: 0.02 } }
    stop { rounds: 40 })";
  for (const char* compress : {"{}", "{direction: DOWN}", "{ratio: 17}"}) {
    const Observed seen = Observe(
        OptionsOf(kRegression, {absl::StrCat("wire.compress=", compress)}));
    ASSERT_EQ(seen.rounds.size(), 40);
    EXPECT_LT(seen.rounds.back().train_loss, 0.05) << compress;
  }
}

TEST(CompressedRun, CountsTheCodedBytesAsExplainPredicts) {
  for (const char* limit : {"wire.inline_bytes=0", "wire.inline_bytes=2000"}) {
    const SimulatorOptions options =
        FormulaRun({limit, "evaluation.held_out=true", "evaluation.every=1"});
    const Observed seen = Observe(options);
    ASSERT_EQ(seen.rounds.size(), 6);
    const double coded = 2 * 4.0 * kShared / 20;
    // The evaluation brings a round's step, so the next task needs no bytes.
    EXPECT_NEAR(seen.rounds[0].bytes_down, 2 * 4 * kShared + coded, coded / 10);
    for (size_t i = 1; i < seen.rounds.size(); ++i) {
      EXPECT_NEAR(seen.rounds[i].bytes_down, coded, coded / 10);
      EXPECT_NEAR(seen.rounds[i].bytes_up, coded, coded / 10);
    }
    ASSERT_OK_AND_ASSIGN(const RunCosts costs, ComputeCosts(options.config));
    const v1::RunStatus& status = seen.result.status;
    EXPECT_NEAR(status.bytes_up() + status.bytes_down(), costs.bytes_in_all,
                0.05 * costs.bytes_in_all);
  }
}

TEST(CompressedRun, NeedsNoTransferAfterTheFirstDownload) {
  class CountingLink final : public LinkFaults {
   public:
    std::optional<int64_t> BreakTransferAfter() override {
      ++transfers;
      return std::nullopt;
    }
    std::atomic<int> transfers = 0;
  } link;
  SimulatorOptions options = FormulaRun({"wire.inline_bytes=2000"});
  options.faults = [&link](int64_t) { return &link; };
  Observe(options);
  EXPECT_EQ(link.transfers, 2);
}

TEST(CompressedRun, DownloadsNoRandomStart) {
  constexpr char kMlpRun[] = R"(
    model { mlp { hidden: 20 } }
    data { train { mixture { rows: 120 features: 100 classes: 10 } }
           partition { parts: 2 } }
    local { gd {} step_size { initial: 0.1 } }
    stop { rounds: 20 } wire { compress { ratio: 12 } })";
  for (const char* setting :
       {"wire.inline_bytes=0", "precision=FLOAT64", "wire.overlap=true",
        "personal.tensors=layer1.*"}) {
    SCOPED_TRACE(setting);
    const SimulatorOptions options = OptionsOf(kMlpRun, {setting});
    const Observed seen = Observe(options);
    ASSERT_EQ(seen.rounds.size(), 20);
    EXPECT_EQ(seen.rounds[0].bytes_down, 0);
    ASSERT_OK_AND_ASSIGN(const RunCosts costs, ComputeCosts(options.config));
    const v1::RunStatus& status = seen.result.status;
    EXPECT_NEAR(status.bytes_up() + status.bytes_down(), costs.bytes_in_all,
                0.08 * costs.bytes_in_all);
  }
}

class ShakyLink final : public LinkFaults {
 public:
  ShakyLink(uint64_t seed, int64_t client) : rng_(seed, "", client, "faults") {}
  bool BreakSession() override { return rng_.Uniform() < 0.05; }
  std::optional<int64_t> BreakTransferAfter() override {
    if (rng_.Uniform() >= 0.3) return std::nullopt;
    return static_cast<int64_t>(rng_.Below(2));
  }

 private:
  Rng rng_;
};

TEST(CompressedRun, DoesNotDependOnHowTheBytesTravel) {
  const uint64_t expected = Observe(OptionsOf(kSoftmaxRun)).hash();
  const std::vector<std::vector<std::string>> variants = {
      {},
      {"wire.inline_bytes=1000"},
      {"wire.inline_bytes=0", "limits.transfers=1"}};
  for (uint64_t seed = 0; seed < 12; ++seed) {
    std::map<int64_t, std::unique_ptr<ShakyLink>> links;
    SimulatorOptions options = OptionsOf(kSoftmaxRun, variants[seed % 3]);
    options.faults = [&](int64_t client) {
      return (links[client] = std::make_unique<ShakyLink>(seed, client)).get();
    };
    EXPECT_EQ(Observe(options).hash(), expected) << seed;
  }
}

TEST(CompressedRun, SendsAChainOrTheWholeModelToClientsThatMissedRounds) {
  const Observed seen =
      Observe(FormulaRun({"cohort.min=6", "cohort.max=1", "stop.rounds=50"}));
  constexpr double kWhole = 4 * kShared;
  constexpr double kStep = kWhole / 20 + kStepHeaderBytes;
  std::map<std::string, int64_t> last_round;
  int chains = 0;
  int too_old = 0;
  for (const RoundReport& round : seen.rounds) {
    EXPECT_TRUE(round.refused.empty());
    if (round.round == 50) break;  // Its client also scores the final model.
    const int64_t last =
        std::exchange(last_round[round.counted.at(0)], round.round);
    const auto missed = static_cast<double>(round.round - last);
    if (last == 0 || missed > 11) {
      EXPECT_EQ(round.bytes_down, kWhole);
      too_old += last != 0 ? 1 : 0;
    } else if (missed < 10) {
      EXPECT_NEAR(round.bytes_down, missed * kStep, missed * kStep / 10);
      chains += missed > 1 ? 1 : 0;
    }
  }
  EXPECT_GT(chains, 10);
  EXPECT_GT(too_old, 0);
}

TEST(CompressedRun, SendsTheWholeModelIfAClientReportsItMissing) {
  // Without its first download, the client cannot use the chain of round 2.
  class BrokenAtFirst final : public LinkFaults {
   public:
    std::optional<int64_t> BreakTransferAfter() override {
      return broken ? std::optional<int64_t>(0) : std::nullopt;
    }
    std::atomic<bool> broken = true;
  } link;
  SimulatorOptions options =
      FormulaRun({"wire.inline_bytes=2000", "cohort.deadline_seconds=5",
                  "cohort.too_few=SKIP", "cohort.quorum=0.5"});
  options.faults = [&link](int64_t client) {
    return client == 1 ? &link : nullptr;
  };
  std::vector<RoundReport> rounds;
  options.on_round = [&](const RoundReport& round) {
    rounds.push_back(round);
    link.broken = false;
  };
  options.say = [&](LogLevel level, const std::string& text) {
    EXPECT_TRUE(link.broken || rounds.size() >= 5 || level == LogLevel::kInfo)
        << text;
  };
  ASSERT_OK(Simulate(options));
  ASSERT_EQ(rounds.size(), 6);
  EXPECT_EQ(rounds[0].counted.size(), 1);
  EXPECT_EQ(rounds[1].counted.size(), 2);
  EXPECT_TRUE(rounds[1].refused.empty());
  // Two chains and the whole model.
  EXPECT_GT(rounds[1].bytes_down, 4 * kShared + 1.5 * 4 * kShared / 20);
  EXPECT_LT(rounds[2].bytes_down, kShared);
}

TEST(CompressedRun, ReplaysBitForBitWithOtherSettings) {
  const std::vector<std::vector<std::string>> variants = {
      {"cohort.max=3", "cohort.over_selection=0.5"},
      {"cohort.max=3", "cohort.over_selection=0.5", "wire.inline_bytes=0"},
      {"aggregation.fed_buff.size=2", "stop.rounds=20"},
      {"aggregation.fed_buff.size=2", "stop.rounds=20", "wire.inline_bytes=0",
       "limits.transfers=1", "data.held_out=0.2", "evaluation.every=3"},
      {"aggregation.adam.step_size=0.01", "data.held_out=0.2"},
      {"aggregation.krum.faulty=1"},
      {"aggregation.median={}", "wire.compress.ratio=10"},
      {"wire.overlap=true"},
      {"aggregation.max_update_norm=0.1"},
      {"personal.ditto.pull=0.1", "data.held_out=0.2"},
      {"personal.tensors=bias", "data.held_out=0.2"},
      {"wire.compress.direction=UP", "wire.down=ENCODING_BFLOAT16"},
      {"wire.compress.direction=DOWN", "wire.up=ENCODING_BFLOAT16"}};
  const std::string folder = ::testing::TempDir() + "/parley_compressed_replay";
  for (const std::vector<std::string>& overrides : variants) {
    SCOPED_TRACE(::testing::PrintToString(overrides));
    SimulatorOptions options = OptionsOf(kSoftmaxRun, overrides);
    options.speed_spread = 10;
    options.folder = folder;
    std::filesystem::remove_all(folder);
    const Observed recorded = Observe(options);
    EXPECT_EQ(recorded.warnings, "");
    ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(folder));
    options.folder.clear();
    options.speed_spread = 0;
    options.script = ReplayScript(run);
    EXPECT_EQ(Observe(options).hash(), recorded.hash());
  }
  std::filesystem::remove_all(folder);
}

TEST(CompressedRun, CompressesTheDownloadsOfASecureSum) {
  SimulatorOptions options =
      OptionsOf(kSoftmaxRun, {"wire.compress.direction=DOWN", "stop.rounds=4",
                              "privacy.secure_sum={}"});
  const Observed seen = Observe(options);
  ASSERT_EQ(seen.rounds.size(), 4);
  EXPECT_EQ(seen.rounds[2].counted.size(), 6);
  EXPECT_LT(seen.rounds[2].bytes_down, 6 * 4040 / 10);
  EXPECT_GE(seen.rounds[2].bytes_up, 6 * 4040);
  EXPECT_EQ(seen.warnings, "");
}

TEST(CompressedRun, CompressesNoisedUpdatesAtNoCostInPrivacy) {
  SimulatorOptions options = OptionsOf(
      kSoftmaxRun,
      {"stop.rounds=3", "privacy.dp.epsilon=3", "privacy.dp.unit=CLIENT"});
  const Observed coded = Observe(options);
  options.config.mutable_wire()->clear_compress();
  const Observed plain = Observe(options);
  ASSERT_EQ(coded.rounds.size(), 3);
  EXPECT_EQ(coded.rounds[2].counted.size(), 6);
  EXPECT_LT(coded.rounds[2].bytes_up, plain.rounds.at(2).bytes_up / 10);
  ASSERT_TRUE(coded.rounds[2].epsilon.has_value());
  EXPECT_EQ(coded.rounds[2].epsilon, plain.rounds.at(2).epsilon);
}

TEST(CompressionRules, RefuseWhatCannotBeCompressed) {
  const std::map<std::string, std::string> reasons = {
      {"privacy.secure_sum={}", "set wire.compress.direction: DOWN"},
      {"aggregation.scaffold={}",
       "scaffold cannot be combined with wire.compress"},
      {"aggregation.median={}", "ratio to at most 10"},
      {"aggregation.trimmed_mean={}", "ratio to at most 10"},
      {"aggregation.bulyan.faulty=0", "ratio to at most 10"},
      {"local.newton={}", "combined with local.newton"},
      {"evaluation.only=true", "combined with evaluation.only"},
      {"wire.up=ENCODING_BFLOAT16", "remove wire.up"},
      {"wire.down=ENCODING_BFLOAT16", "remove wire.down"}};
  for (const auto& [setting, reason] : reasons) {
    EXPECT_THAT(
        LoadRunText(kSoftmaxRun, "run.textproto", {setting}).status().message(),
        HasSubstr(reason));
  }
}

}  // namespace
}  // namespace parley
