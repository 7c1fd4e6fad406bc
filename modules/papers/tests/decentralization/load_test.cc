#include <gmock/gmock.h>

#include <utility>

#include "common/features/rules/validate.h"
#include "modules/papers/study/decentralization/plan.h"
#include "modules/papers/tests/decentralization/small_study.h"
#include "tests/support/status_matchers.h"

namespace parley::decentralization {
namespace {

TEST(PlanTest, EqualEpochsHaveFewerStepsAndTheirOwnSchedule) {
  const v1::StudyConfig study = SmallStudy().value();
  const std::vector<Setting> settings = SettingsOf(study);
  ASSERT_EQ(settings.size(), 3);
  EXPECT_EQ(settings[0].arms.size(), 5);
  EXPECT_EQ(settings[1].arms.size(), 3);
  const v1::RunConfig run =
      RunOf(study, settings[2], settings[2].arms[1], 0.4, 1);
  EXPECT_EQ(run.name(), "ring-B256-T100-eta0.4-seed2");
  EXPECT_EQ(run.local().sgd().batch_size(), 16);
  EXPECT_EQ(run.local().step_size().warmup_rounds(), 5);
  EXPECT_THAT(run.local().step_size().step_decay().at_rounds(),
              testing::ElementsAre(40, 80));
}

TEST(PlanTest, LinearScalingFollowsTheBatchBesideOrWithoutTuning) {
  std::vector<std::string> sets = {"decentralization.scaled_step_size=0.1",
                                   "decentralization.total_batch=[32, 96]"};
  const auto step_sizes = [&] {
    std::vector<double> all;
    for (const Setting& setting : SettingsOf(SmallStudy(sets).value()))
      all.push_back(setting.scaled.value_or(0));
    return all;
  };
  // Exactly 0.3, which 3 · 0.1 is not.
  EXPECT_THAT(step_sizes(), testing::ElementsAre(0, 0, 0, 0.1, 0.3, 0.3));
  sets.emplace_back("decentralization.tune=false");
  EXPECT_THAT(step_sizes(), testing::ElementsAre(0.1, 0.3, 0.3));
  sets.emplace_back("decentralization.step_size=[1]");
  EXPECT_THAT(SmallStudy(sets).status(),
              StatusIs(absl::StatusCode::kInvalidArgument, "remove step_size"));
}

TEST(PlanTest, TheGridKnowsNoTestSet) {
  const v1::StudyConfig study = SmallStudy().value();
  const Setting setting = SettingsOf(study)[0];
  for (const Arm& arm : setting.arms) {
    const v1::RunConfig run =
        MakeCell(RunOf(study, setting, arm, 0.4, 0)).config;
    EXPECT_OK(CheckRun(run));
    EXPECT_FALSE(run.data().has_test());
    EXPECT_EQ(run.data().held_out(), 0.1);
    EXPECT_EQ(run.stop().rounds(), 800);
    EXPECT_EQ(NoiseOf(run), arm.noise());
  }
}

TEST(LoadTest, SaysWhatIsWrongByTheStudysOwnFields) {
  for (const auto& [set, said] :
       std::vector<std::pair<std::string, std::string>>{
           {"run.data.partition.parts=5",
            "32: must be a multiple of the number of peers (5)"},
           {"run.data.partition.parts=0", "run.data.partition.parts is 0"},
           {"run.local.momentum=0.9", "run.local may set only weight_decay"},
           {"run.stop.accuracy=0.9", "run.stop may set only rounds"},
           {"run.model={linear_regression {}}",
            "must be a built-in or exported classifier"},
           {"decentralization.tune=false", "requires scaled_step_size"},
           {"decentralization.scaled_step_size=0", "scaled_step_size is 0"},
           {"decentralization.surface_points=2", "surface_points is 2"},
           {"decentralization.step_size=[0.2, 0.1]",
            "step_size must be strictly increasing"},
           {"decentralization.repeats=1", "repeats is 1"},
           {"decentralization.total_batch=[64]",
            "arm[2].total_batch contains 32"},
           {"decentralization.arm[1].label=ring", "duplicate label \"ring\""},
           {"decentralization.arm[1].label=\"a/b\"", "arm[1].label is \"a/b\""},
           {"decentralization.arm[1].topology.grid.rows=5",
            "decentralization.arm[1].topology.grid.rows is 5"}}) {
    EXPECT_THAT(SmallStudy({set}).status(),
                StatusIs(absl::StatusCode::kInvalidArgument, said));
  }
}

TEST(LoadTest, RefusesBatchesThatTheRowsDoNotFill) {
  EXPECT_OK(CheckBatchesFit(SmallStudy().value()));
  EXPECT_THAT(
      CheckBatchesFit(
          SmallStudy({"decentralization.total_batch=[32, 320]"}).value()),
      StatusIs(absl::StatusCode::kInvalidArgument,
               "20 rows per peer, but one peer has only 18"));
}

}  // namespace
}  // namespace parley::decentralization
