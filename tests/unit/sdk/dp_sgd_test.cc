#include "client/sdk/dp_sgd.h"

#include <atomic>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>
#include <set>
#include <vector>

#include "client/sdk/units.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::DoubleNear;
using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::Pointwise;

// Row i is the i-th unit vector with the target 1, so a linear regression's
// i-th weight shows what became of that row.
Examples<double> OneHotRows(int64_t rows, int64_t features) {
  Examples<double> examples;
  examples.rows = rows;
  examples.features = features;
  examples.sparse = true;
  examples.row_begin.resize(rows + 1);
  std::iota(examples.row_begin.begin(), examples.row_begin.end(), 0);
  examples.column.resize(rows);
  std::iota(examples.column.begin(), examples.column.end(), 0);
  examples.value.assign(rows, 1);
  examples.target.assign(rows, 1);
  return examples;
}

BuiltinTrainerOptions<double> PrivateOptions(Examples<double> rows) {
  BuiltinTrainerOptions<double> options;
  options.model = *MakeModel<double>(
      {.kind = "linear_regression", .features = rows.features, .bias = false});
  options.train = Dataset<double>(std::move(rows));
  options.step_size = [](int64_t, int64_t) { return 1.0; };
  options.private_steps = 1;
  return options;
}

PrivateSteps StepsWith(GaussianMechanism mechanism, double rate = 1,
                       int64_t steps = 1) {
  return {std::move(mechanism), rate, steps, Sha256("key")};
}

// Returns the parameters after private steps from zero.
std::vector<double> TrainedPrivately(
    const BuiltinTrainerOptions<double>& options, const PrivateSteps& steps,
    const TrainTask& task = {.round = 1, .client = "a"}) {
  ParameterVector w(DType::kFloat64, options.model->spec().elements());
  EXPECT_OK((*MakeDpSgd(options))->TrainPrivately(task, steps, w));
  return {w.As<double>().begin(), w.As<double>().end()};
}

double RootMeanSquare(const std::vector<double>& x) {
  return std::sqrt(std::inner_product(x.begin(), x.end(), x.begin(), 0.0) /
                   static_cast<double>(x.size()));
}

TEST(UnitsTest, GroupsTheRowsOfEachPerson) {
  const Units units(5, {9, 4, 9, 7, 4});
  ASSERT_EQ(units.size(), 3);
  EXPECT_THAT(units.RowsOf(0), ElementsAre(1, 4));
  EXPECT_THAT(units.RowsOf(1), ElementsAre(3));
  EXPECT_THAT(units.RowsOf(2), ElementsAre(0, 2));
}

TEST(UnitsTest, BatchSizesAreBinomial) {
  const Units units(1500, {});
  KeyStream random(Sha256("key"), "test");
  constexpr int kBatches = 2000;
  std::vector<double> deviations, times(1500);
  for (int i = 0; i < kBatches; ++i) {
    const std::vector<int64_t> batch = units.Sample(0.1, random);
    deviations.push_back(static_cast<double>(batch.size()) - 150);
    for (const int64_t unit : batch) ++times[unit];
  }
  const double deviation = std::sqrt(1500 * 0.1 * 0.9);
  EXPECT_NEAR(std::accumulate(deviations.begin(), deviations.end(), 0.0), 0,
              4 * deviation * std::sqrt(kBatches));
  EXPECT_NEAR(RootMeanSquare(deviations), deviation, 0.07 * deviation);
  EXPECT_THAT(times, Each(DoubleNear(200, 5 * std::sqrt(200 * 0.9))));
}

TEST(UnitsTest, RateOneTakesAllInRandomOrder) {
  KeyStream random(Sha256("key"), "test");
  const std::vector<int64_t> batch = Units(50, {}).Sample(1, random);
  EXPECT_EQ(std::set<int64_t>(batch.begin(), batch.end()).size(), 50u);
  EXPECT_FALSE(std::is_sorted(batch.begin(), batch.end()));
}

TEST(DpSgdTest, OnlyTheKeyDecidesBatchesAndNoise) {
  BuiltinTrainerOptions<double> options = PrivateOptions(OneHotRows(60, 60));
  for (const double noise : {0.0, 1.0}) {
    PrivateSteps steps =
        StepsWith({.noise_multiplier = noise}, noise ? 1 : 0.5);
    const std::vector<double> w = TrainedPrivately(options, steps);
    ++options.seed;
    EXPECT_EQ(TrainedPrivately(options, steps, {.round = 5, .client = "b"}), w);
    steps.key = Sha256("another");
    EXPECT_THAT(TrainedPrivately(options, steps),
                ::testing::Not(Pointwise(DoubleNear(0.1), w)));
  }
}

TEST(DpSgdTest, SamplesWholePersonsAndDividesByThePlannedBatch) {
  Examples<double> rows = OneHotRows(400, 400);
  for (uint64_t row = 0; row < 400; ++row) rows.unit.push_back(row % 200);
  const std::vector<double> w = TrainedPrivately(
      PrivateOptions(std::move(rows)),
      StepsWith({.clip_norm = 0.1, .noise_multiplier = 0, .planned_units = 7},
                0.25));
  int drawn = 0;
  for (int person = 0; person < 200; ++person) {
    const bool in = w[person] > 1e-4;
    drawn += in ? 1 : 0;
    const double expected = in ? 0.099 / std::sqrt(2.0) / 7 : 0;
    EXPECT_NEAR(w[person], expected, 1e-8);
    EXPECT_NEAR(w[person + 200], expected, 1e-8);
  }
  EXPECT_NEAR(drawn, 50, 25);
}

TEST(DpSgdTest, EachStepAddsFreshNoiseEvenWithoutRows) {
  const PrivateSteps steps = StepsWith(
      {.clip_norm = 2, .noise_multiplier = 3, .planned_units = 10}, 0.5, 4);
  const std::vector<double> w =
      TrainedPrivately(PrivateOptions(OneHotRows(0, 4000)), steps);
  EXPECT_NEAR(RootMeanSquare(w), 2 * 3 * std::sqrt(4.0) / 10, 0.05);
  // The noise does not depend on the number of rows.
  const std::vector<double> with_rows =
      TrainedPrivately(PrivateOptions(OneHotRows(30, 4000)), steps);
  EXPECT_TRUE(std::equal(w.begin() + 30, w.end(), with_rows.begin() + 30));
}

TEST(DpSgdTest, WithoutNoiseAndClippingItIsTheLocalOptimizer) {
  for (LocalSolverOptions solver : std::vector<LocalSolverOptions>{
           {.momentum = 0.5, .weight_decay = 0.1, .proximal = 0.2},
           {.clip_norm = 0.1},
           {.weight_decay = 0.1, .adam_w = AdamWOptions()}}) {
    BuiltinTrainerOptions<double> options = PrivateOptions(OneHotRows(5, 5));
    solver.full_batch = true;
    solver.steps = 3;
    options.solver = solver;
    options.step_size = [](int64_t round, int64_t steps) {
      return 0.3 * static_cast<double>(round) / static_cast<double>(steps);
    };
    TrainTask task = {.round = 2, .client = "a"};
    if (solver.adam_w) task.values["step_size"] = 0.05;
    const std::vector<double> w = TrainedPrivately(
        options,
        StepsWith({.clip_norm = 2, .noise_multiplier = 0, .planned_units = 5},
                  1, 3),
        task);
    options.private_steps = 0;
    ParameterVector plain(DType::kFloat64, 5);
    ASSERT_OK((*MakeBuiltinTrainer(options))->Train(task, plain));
    EXPECT_GT(w[0], 0.01);
    EXPECT_THAT(w, Pointwise(DoubleNear(1e-7), plain.As<double>()));
  }
}

TEST(DpSgdTest, ShareStepGivesTheChangeWithAShareOfTheNoise) {
  BuiltinTrainerOptions<double> options = PrivateOptions(OneHotRows(100, 4100));
  const TrainTask task = {.round = 1, .client = "a"};
  const PrivateSteps step =
      StepsWith({.clip_norm = 0.5,
                 .noise_multiplier = 0.02,
                 .planned_units = 50,
                 .sharing = {.sharers = 4, .clients = 6}});
  const ParameterVector w(DType::kFloat64, 4100);
  ParameterVector integers(DType::kFloat64, 4100);
  ASSERT_OK_AND_ASSIGN(
      const double one,
      (*MakeDpSgd(options))->ShareStep(task, step, w, integers));
  std::vector<double> noise;
  for (int i = 0; i < 4100; ++i) {
    int64_t integer;
    std::memcpy(&integer, &integers.As<double>()[i], sizeof integer);
    noise.push_back(one * static_cast<double>(integer) -
                    (i < 100 ? 0.495 / 50 : 0));
  }
  const double deviation = 0.5 * 0.02 / std::sqrt(4.0) / 50;
  EXPECT_NEAR(RootMeanSquare(noise), deviation, 0.05 * deviation);

  options.solver.weight_decay = 0.1;
  EXPECT_TRUE(absl::IsFailedPrecondition(
      (*MakeDpSgd(options))->ShareStep(task, step, w, integers).status()));
}

TEST(DpSgdTest, EachUnitAddsAtMostOneCountToAnEvaluation) {
  BuiltinTrainerOptions<double> options;
  options.model = *MakeModel<double>(
      {.kind = "softmax", .features = 1, .classes = 2, .bias = false});
  ParameterVector w(DType::kFloat64, 2);
  w.As<double>()[1] = 1;
  EXPECT_EQ((*MakeDpSgd(options))->EvaluateUnits({}, w)->units, 0);

  const double nan = std::numeric_limits<double>::quiet_NaN();
  Examples<double> rows;
  rows.rows = 5;
  rows.features = 1;
  rows.dense = {1, 1e30, -1, nan, 1};
  rows.target = {1, 0, 1, 1, nan};
  rows.unit = {1, 2, 1, 3, 4};
  options.held_out = Dataset<double>(std::move(rows));
  const UnitEvaluation sums = *(*MakeDpSgd(options))->EvaluateUnits({}, w);
  EXPECT_EQ(sums.units, 4 * kCountScale);
  EXPECT_EQ(sums.correct, kCountScale / 2);
  const double mean_loss =
      (std::log1p(std::exp(-1.0)) + std::log1p(std::exp(1.0))) / 2;
  EXPECT_EQ(sums.loss,
            3 * kCountScale + std::llround(mean_loss / 4 * kCountScale));
}

TEST(DpSgdTest, DigestCoversValuesTargetsPersonsAndHeldOutRows) {
  std::vector<Examples<double>> sets(5, OneHotRows(3, 4));
  sets[1].value[2] = 2;
  sets[2].column[2] = 3;
  sets[3].target[2] = 2;
  sets[4].unit = {1, 1, 2};
  std::set<std::string> digests;
  for (int repeat = 0; repeat < 2; ++repeat) {
    for (const Examples<double>& rows : sets) {
      BuiltinTrainerOptions<double> options = PrivateOptions(rows);
      digests.insert((*MakeDpSgd(options))->RowsDigest());
      std::swap(options.train, options.held_out);
      digests.insert((*MakeDpSgd(options))->RowsDigest());
    }
  }
  EXPECT_EQ(digests.size(), 10u);
}

TEST(DpSgdTest, ReportsStepsAndCanBeCancelled) {
  std::atomic<double> fraction = -1;
  std::atomic<bool> cancelled = false;
  const TrainTask task = {.round = 1,
                          .client = "a",
                          .cancelled = &cancelled,
                          .fraction = &fraction};
  const auto trainer = *MakeDpSgd(PrivateOptions(OneHotRows(7, 7)));
  ParameterVector w(DType::kFloat64, 7);
  ASSERT_OK(trainer->TrainPrivately(task, StepsWith({}, 1, 4), w));
  EXPECT_EQ(fraction, 0.75);
  cancelled = true;
  EXPECT_TRUE(
      absl::IsCancelled(trainer->TrainPrivately(task, StepsWith({}), w)));
}

TEST(DpSgdTest, APrivateTrainerRefusesUnprotectedWork) {
  BuiltinTrainerOptions<double> options = PrivateOptions(OneHotRows(3, 3));
  options.held_out = options.train;
  const auto trainer = *MakeBuiltinTrainer(options);
  ParameterVector w(DType::kFloat64, 3);
  EXPECT_NE(trainer->AsPrivate(), nullptr);
  EXPECT_TRUE(absl::IsFailedPrecondition(trainer->Train({}, w).status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(trainer->Evaluate({}, w).status()));

  options.train = {};
  EXPECT_OK(MakeBuiltinTrainer(options));
  options.corrected = true;
  EXPECT_FALSE(MakeBuiltinTrainer(options).ok());
}

}  // namespace
}  // namespace parley
