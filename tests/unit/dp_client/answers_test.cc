// What a client with differential privacy sends, and when it is free.
#include <bit>
#include <cmath>
#include <set>

#include "client/privacy/dp_update.h"
#include "client/sdk/private_trainer.h"
#include "client/session/site.h"
#include "common/base/random.h"
#include "common/wire/failure.h"
#include "tests/unit/dp_client/dp_site.h"

namespace parley {
namespace {

using ::testing::FloatNear;
using ::testing::Pointwise;

constexpr auto kRefused = absl::StatusCode::kFailedPrecondition;

OwnTrainer::Change Adds(float change) {
  return [change](absl::Span<float> w) {
    for (float& number : w) number += change;
    return absl::OkStatus();
  };
}

template <typename Numbers>
double RootMeanSquare(const Numbers& numbers) {
  double squares = 0;
  for (const auto x : numbers) squares += std::pow(static_cast<double>(x), 2);
  return std::sqrt(squares / static_cast<double>(numbers.size()));
}

class DpAnswers : public testing::Test {
 protected:
  TempFolder folder_;
  DpSite site_{folder_};
};

TEST(ClipUpdate, NeverExceedsTheNormAndKeepsShortUpdates) {
  Rng rng(1, "clip");
  for (const double size : {1e-30, 0.01, 0.1, 1.0, 1e30, 1e300}) {
    for (const DType dtype : {DType::kFloat32, DType::kFloat64}) {
      if (size > 1e30 && dtype == DType::kFloat32) continue;
      ParameterVector update(dtype, 100);
      const auto norm = [&]<typename T>(absl::Span<T> numbers) {
        for (T& x : numbers) x = static_cast<T>(size * rng.Normal());
        const uint64_t before = update.Hash();
        ClipUpdate(0.3, update);
        EXPECT_EQ(update.Hash() == before, size < 0.1);
        return 10 * RootMeanSquare(numbers);
      };
      const double clipped = dtype == DType::kFloat32
                                 ? norm(update.As<float>())
                                 : norm(update.As<double>());
      EXPECT_LE(clipped, 0.3);
      if (size >= 0.1) {
        EXPECT_GT(clipped, 0.29999);
      }
    }
  }
}

TEST_F(DpAnswers, RowUpdateIsTheClippedMeanGradientWithNoise) {
  const v1::RunConfig config = DpRun("epsilon: 1000 rows: 40");
  RowsInMemory rows = {3, Floats(3 * 40, 1), Floats(40, 100)};
  site_.UseRows(config, rows);
  ASSERT_OK(site_.Start(config));
  ASSERT_OK_AND_ASSIGN(const TaskOutput output, site_.Train(1, 5));
  // Each row's gradient is clipped to -{1, 1, 1, 1} / 2.
  EXPECT_THAT(FloatsOf(output), Pointwise(FloatNear(1e-5), Floats(4, 5e-4)));
  EXPECT_EQ(output.unit, 0);
  EXPECT_EQ(output.answer.weight(), 1);
  EXPECT_EQ(output.answer.privacy_use().updates(), 1);

  const v1::RunConfig shared =
      DpRun("epsilon: 1000 rows: 40", {"privacy.secure_sum={}"});
  site_.sharing = {2, 3, "members"};
  ASSERT_OK(site_.Configure(shared));
  ASSERT_OK_AND_ASSIGN(const TaskOutput integers, site_.Train(2, 5));
  for (const float word : FloatsOf(integers)) {
    EXPECT_NEAR(std::bit_cast<int32_t>(word) * integers.unit, 5e-4, 1e-5);
  }
}

TEST_F(DpAnswers, RefusesRowPrivacyOnTrust) {
  site_.UseTrainer(Adds(1));
  EXPECT_THAT(site_.Start(DpRun(kRowDp)), StatusIs(kRefused, "cannot clip"));
  EXPECT_THAT(site_.Train(1), StatusIs(kRefused, "does not allow"));
}

TEST_F(DpAnswers, ClientNoiseIsSharedOnlyIfThePlanSaysSo) {
  site_.UseTrainer(Adds(0), 10000);
  site_.sharing = {4, 5, "members"};
  const double z = PlanDp(DpRun(kClientDp))->noise_multiplier;
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  EXPECT_NEAR(RootMeanSquare(FloatsOf(*site_.Train(1))), z, 0.03 * z);

  ASSERT_OK(site_.Configure(DpRun(kClientDp, {"privacy.secure_sum={}"})));
  ASSERT_OK_AND_ASSIGN(const TaskOutput output, site_.Train(2));
  std::vector<double> share;
  for (const float word : FloatsOf(output)) {
    share.push_back(std::bit_cast<int32_t>(word) * output.unit);
  }
  EXPECT_NEAR(RootMeanSquare(share), z / 2, 0.015 * z);
}

TEST_F(DpAnswers, ClipsAllTensorsTogetherAndSendsNoCopyOrLocalOnes) {
  site_.UseTrainer(Adds(100));
  site_.UseTensors({{"a", {1}},
                    {"mine", {2}, MergeRule::kLocal},
                    {"b", {3}},
                    {"count", {1}, MergeRule::kCopy}});
  const std::string dp = "epsilon: 1000 unit: CLIENT clip_norm: 2";
  ASSERT_OK(site_.Start(DpRun(dp)));
  const Floats update = FloatsOf(*site_.Train(1, 9));
  EXPECT_THAT(update, Pointwise(FloatNear(0.4), Floats{1, 1, 1, 1, 9}));
  EXPECT_EQ(update.back(), 9);
  ASSERT_OK(site_.Configure(DpRun(dp, {"privacy.secure_sum={}"})));
  EXPECT_EQ(std::bit_cast<int32_t>(FloatsOf(*site_.Train(2, 9)).back()), 0);
}

TEST_F(DpAnswers, FailingTrainerAnswersLikeOneThatChangesNothing) {
  site_.UseTrainer(Adds(0));
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  const Floats noise = FloatsOf(*site_.Train(1));
  const OwnTrainer::Change failures[] = {
      Adds(NAN), Adds(INFINITY),
      [](absl::Span<float>) { return absl::CancelledError("row 7 is odd"); }};
  for (const OwnTrainer::Change& failure : failures) {
    site_.UseTrainer(failure);
    ASSERT_OK_AND_ASSIGN(const TaskOutput output, site_.Train(1));
    EXPECT_EQ(FloatsOf(output), noise);
  }
}

TEST_F(DpAnswers, DivergedRowTrainingIsChargedAndSendsNoChange) {
  site_.UseRows(DpRun(kRowDp), SomeRows());
  ASSERT_OK(site_.Start(DpRun(kRowDp)));
  site_.values["step_size"] = 1e300;
  ASSERT_OK_AND_ASSIGN(const TaskOutput output, site_.Train(1));
  EXPECT_EQ(FloatsOf(output), Floats(4, 0));
  EXPECT_EQ(site_.ChargedUpdates(), 1);
}

TEST_F(DpAnswers, EnforcesTheSitesLimitOnSteps) {
  site_.UseTrainer(Adds(1));
  site_.setup.site.set_max_local_steps(4);
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  EXPECT_THAT(site_.Train(1), StatusIs(kRefused, "max_local_steps"));
}

TEST_F(DpAnswers, EvaluationWithoutRowsIsNoiseOfThePlannedSize) {
  const v1::RunConfig config = DpRun(
      kRowDp, {"data.held_out=0.2", "stop.rounds=300", "evaluation.every=1"});
  site_.UseRows(DpRun(kRowDp), SomeRows());  // It holds no rows out.
  site_.sharing = {4, 5, "members"};
  ASSERT_OK(site_.Start(config));
  std::vector<int64_t> counts;
  for (int round = 1; round <= 300; ++round) {
    ASSERT_OK_AND_ASSIGN(const auto output, site_.Answer(v1::EVALUATE, round));
    EXPECT_EQ(output.answer.privacy_use().evaluations(), round);
    for (const int64_t count :
         Tally::FromProto(output.answer.tally())->Counts("evaluation")) {
      counts.push_back(count);
    }
  }
  ASSERT_EQ(counts.size(), 900);
  const double planned = PlanDp(config)->evaluation_noise_multiplier *
                         std::sqrt(2) / 2 * kCountScale;
  EXPECT_NEAR(RootMeanSquare(counts), planned, 0.1 * planned);
  EXPECT_THAT(site_.Answer(v1::EVALUATE, 301),
              StatusIs(kRefused, "all the evaluations (300)"));
}

TEST_F(DpAnswers, SurveyNoiseFollowsItsShareAndTheSharesAddUpToOne) {
  const v1::RunConfig config = DpRun("epsilon: 3");
  ASSERT_OK(site_.Start(config));
  const std::vector<int64_t> zeros(5000);
  ASSERT_OK_AND_ASSIGN(const Tally first, site_.Count("a", 0.25, zeros));
  const double planned =
      2 * SurveyBudgetOf(config).noise_multiplier * kCountScale;
  EXPECT_NEAR(RootMeanSquare(first.Counts("n")), planned, 0.04 * planned);
  EXPECT_THAT(site_.Count("b", 0.8), StatusIs(kRefused, "budget is spent"));
  for (const double share : {0.0, -1.0, 2.0, double{NAN}}) {
    EXPECT_THAT(site_.Count("b", share), StatusIs(kRefused, "does not allow"));
  }
  EXPECT_OK(site_.Count("b", 0.75));
  ASSERT_OK(site_.Start(config));
  EXPECT_EQ(site_.Count("a", 0.25, zeros).value(), first);
  EXPECT_THAT(site_.Count("a", 0.25), StatusIs(kRefused, "budget is spent"));
}

TEST_F(DpAnswers, RefusesWhatThePlanDoesNotHave) {
  site_.UseRows(DpRun(kRowDp), SomeRows());
  ASSERT_OK(site_.Start(DpRun(kRowDp)));
  EXPECT_THAT(site_.Answer(v1::TRAIN, 1, 0, {kModelPayload, kControlPayload}),
              StatusIs(kRefused, "kind"));
  EXPECT_THAT(site_.Answer(v1::EVALUATE, 1), StatusIs(kRefused, "kind"));
  EXPECT_THAT(site_.Count("a", 0.5), StatusIs(kRefused, "question"));
  for (int round = 1; round <= 4; ++round) ASSERT_OK(site_.Train(round));
  for (int round = 5; round < 50; ++round) {
    const absl::Status refused = site_.Train(round).status();
    ASSERT_THAT(refused, StatusIs(kRefused, "all the updates (4)"));
    ASSERT_TRUE(IsOverLimit(refused));
    ASSERT_EQ(CauseOf(refused).code(), v1::Cause::NO_UPDATES_LEFT);
  }
  EXPECT_EQ(site_.ChargedUpdates(), 4);
  EXPECT_EQ(Ledger::Read(site_.ledger)->refusals().size(), 1);
}

TEST_F(DpAnswers, RefusesSettingsThatTheCoordinatorDidNotValidate) {
  site_.UseTrainer(Adds(1));
  for (int i = 0; i < 4; ++i) {
    v1::RunConfig config = DpRun(kClientDp);
    v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
    if (i == 0) dp.set_clip_norm(0);
    if (i == 1) dp.set_epsilon(NAN);
    if (i == 2) dp.set_survey_share(-1);
    if (i == 3) config.mutable_stop()->set_rounds(-1);
    EXPECT_THAT(site_.Start(config),
                StatusIs(absl::StatusCode::kInvalidArgument, "out of range"));
  }
}

TEST_F(DpAnswers, RepeatAfterAKillIsIdenticalAndFree) {
  for (const char* const dp : {kRowDp, kClientDp}) {
    ++site_.setup.run_id;
    site_.UseRows(DpRun(dp), SomeRows());
    ASSERT_OK(site_.Start(DpRun(dp)));
    ASSERT_OK_AND_ASSIGN(const TaskOutput lost, site_.Train(1));
    ASSERT_OK(site_.Start(DpRun(dp, {"cohort.min=4", "stop.wall_seconds=9"})));
    ASSERT_OK_AND_ASSIGN(const TaskOutput again, site_.Train(1));
    EXPECT_EQ(FloatsOf(again), FloatsOf(lost));
    EXPECT_EQ(again.answer.SerializeAsString(),
              lost.answer.SerializeAsString());
  }
  EXPECT_EQ(site_.ChargedUpdates(), 2);
}

TEST_F(DpAnswers, RestartWithoutALedgerHasNewNoiseAndANewRecord) {
  site_.setup.state_folder.clear();
  site_.UseTrainer(Adds(0));
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  ASSERT_OK_AND_ASSIGN(const TaskOutput first, site_.Train(1));
  EXPECT_EQ(FloatsOf(*site_.Train(1)), FloatsOf(first));
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  ASSERT_OK_AND_ASSIGN(const TaskOutput second, site_.Train(1));
  EXPECT_NE(FloatsOf(second), FloatsOf(first));
  EXPECT_NE(second.answer.privacy_use().record(),
            first.answer.privacy_use().record());
}

// The rows give no gradient, so two answers are equal if their noise is.
TEST_F(DpAnswers, AnyChangeUnderTheSameIdsGetsNewNoiseAndIsCharged) {
  Overrides overrides = {"stop.rounds=20", "privacy.secure_sum={}",
                         "privacy.dp.clip_norm=1e9"};
  const auto flat_rows = [](int count) {
    return RowsInMemory{3, Floats(3 * count), Floats(count)};
  };
  site_.UseRows(DpRun(kRowDp, overrides), flat_rows(40));
  site_.sharing = {2, 3, "abc"};
  float bias = 0;
  int64_t round = 1;
  const std::function<void()> changes[] = {
      [] {},
      [&] { bias = 1e-20f; },
      [&] { round = 2; },
      [&] { site_.values["unused"] = 1; },
      [&] { site_.sharing.sum = "abd"; },
      [&] { site_.setup.run = "other"; },
      [&] { site_.setup.run_id = 8; },
      [&] { overrides.push_back("seed=2"); },
      [&] { site_.UseRows(DpRun(kRowDp, overrides), flat_rows(41)); }};
  std::set<int32_t> answers;
  for (const auto& change : changes) {
    change();
    ASSERT_OK(site_.Start(DpRun(kRowDp, overrides)));
    ASSERT_OK_AND_ASSIGN(const TaskOutput output, site_.Train(round, bias));
    answers.insert(std::bit_cast<int32_t>(FloatsOf(output)[0]));
  }
  EXPECT_EQ(answers.size(), std::size(changes));
  EXPECT_EQ(site_.ChargedUpdates(), std::size(changes));
}

// Its answer is a hash of its key, and a number that the test sets.
class DriftingRows final : public Trainer, PrivateTrainer {
 public:
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::InternalError("not private");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::InternalError("not private");
  }
  PrivateTrainer* AsPrivate() override { return this; }
  const std::string& RowsDigest() override { return digest_; }
  absl::Status TrainPrivately(const TrainTask&, const PrivateSteps& steps,
                              ParameterVector& parameters) override {
    parameters.As<float>()[0] = static_cast<float>(Checksum(steps.key));
    parameters.As<float>()[1] = drift;
    return absl::OkStatus();
  }
  absl::StatusOr<double> ShareStep(const TrainTask&, const PrivateSteps&,
                                   const ParameterVector&,
                                   ParameterVector&) override {
    return absl::InternalError("not shared");
  }
  absl::StatusOr<UnitEvaluation> EvaluateUnits(
      const TrainTask&, const ParameterVector&) override {
    return UnitEvaluation();
  }

  float drift = 0;

 private:
  const std::string digest_ = "rows";
};

TEST_F(DpAnswers, TrainerThatIsNotDeterministicNeverReusesNoise) {
  site_.UseTensors({{"w", {2}}});
  auto* const rows = new DriftingRows;
  site_.bench.trainer.reset(rows);
  ASSERT_OK(site_.Start(DpRun(kRowDp)));
  const Floats first = FloatsOf(*site_.Train(1));
  rows->drift = 1;
  const Floats second = FloatsOf(*site_.Train(1));
  EXPECT_NE(second[0], first[0]);
  EXPECT_EQ(FloatsOf(*site_.Train(1)), second);
  EXPECT_EQ(site_.ChargedUpdates(), 2);

  ++site_.setup.run_id;
  site_.UseTrainer(Adds(0));
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  const Floats third = FloatsOf(*site_.Train(1));
  site_.UseTrainer(Adds(1e-6f));
  EXPECT_GT(std::abs(FloatsOf(*site_.Train(1))[0] - third[0]), 1e-3);
  EXPECT_EQ(site_.ChargedUpdates(), 4);
}

TEST_F(DpAnswers, ClientUpdateIsNotRepeatedAfterAnotherTask) {
  int calls = 0;
  site_.UseTrainer([&calls](absl::Span<float>) {
    ++calls;
    return absl::OkStatus();
  });
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  const Floats first = FloatsOf(*site_.Train(1));
  site_.cancelled = true;
  EXPECT_TRUE(absl::IsCancelled(site_.Train(2).status()));
  EXPECT_EQ(site_.ChargedUpdates(), 1);
  site_.cancelled = false;
  EXPECT_NE(FloatsOf(*site_.Train(1)), first);
  ASSERT_OK(site_.Train(2));
  ASSERT_OK(site_.Start(DpRun(kClientDp)));
  const Floats last = FloatsOf(*site_.Train(1));
  EXPECT_EQ(site_.ChargedUpdates(), 4);
  calls = 0;
  EXPECT_THAT(site_.Train(2), StatusIs(kRefused, "budget is spent"));
  EXPECT_EQ(calls, 0);
  EXPECT_EQ(FloatsOf(*site_.Train(1)), last);
}

}  // namespace
}  // namespace parley
