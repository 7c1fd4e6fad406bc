// Tests the real stages together, in the order of their table.
#include "client/stages/stage_table.h"

#include <cmath>
#include <iterator>
#include <string>
#include <vector>

#include "common/features/compression.h"
#include "tests/unit/dp_client/dp_site.h"

namespace parley {
namespace {

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;
constexpr int64_t kElements = 1000;

class StageTableTest : public testing::Test {
 protected:
  StageTableTest() {
    site_.UseTrainer(
        [this](absl::Span<float> parameters) {
          start_ = parameters[1];
          ++trainings_;
          for (size_t i = 0; i < parameters.size(); ++i) {
            parameters[i] += std::sin(static_cast<float>(i));
          }
          return trainer_status_;
        },
        kElements);
    task_.set_kind(v1::TRAIN);
    task_.set_update_encoding(v1::ENCODING_FLOAT32);
    task_.add_payloads()->set_name(kModelPayload);
  }

  // `settings` is merged into the run without validation.
  void Join(bool noised, const v1::RunConfig& settings) {
    config_ = DpRun(kClientDp);
    if (!noised) config_.clear_privacy();
    config_.MergeFrom(settings);
    if (noised) ASSERT_OK(site_.Start(config_));
    if (config_.privacy().has_secure_sum()) {
      site_.privacy.secure = SecureClient::Create(site_.setup).value();
      site_.privacy.secure->Configure(config_, site_.bench.spec);
    }
    SetUpStages({config_, site_.privacy, site_.bench});
  }

  static v1::RunConfig Compressed() {
    v1::RunConfig config;
    config.mutable_wire()->mutable_compress()->set_ratio(20);
    return config;
  }
  static v1::RunConfig Overlapped() {
    v1::RunConfig config;
    config.mutable_wire()->set_overlap(true);
    return config;
  }

  // The model is zeros. `counted` is the last round whose update counted.
  absl::StatusOr<TaskOutput> Answer(int64_t round, int64_t counted = 0) {
    task_.mutable_task()->set_round(round);
    task_.set_state_round(counted);
    std::vector<ParameterVector> payloads;
    payloads.emplace_back(DType::kFloat32, kElements);
    TaskInput input{task_,
                    payloads,
                    {round, "ann", {}, &site_.cancelled},
                    site_.bench,
                    spares_};
    input.handler = FindTaskHandler(task_).value_or(TaskHandler());
    return RunStages(site_.bench.stages, input);
  }

  TempFolder folder_;
  DpSite site_{folder_};
  v1::RunConfig config_;
  v1::Task task_;
  SpareVectors spares_;
  absl::Status trainer_status_;
  int trainings_ = 0;
  float start_ = 0;  // One number of the model that the trainer last received.
};

TEST_F(StageTableTest, MaskingIsLast) {
  EXPECT_EQ(*std::rbegin(kStageTable), &MakeMaskingStage);
}

TEST_F(StageTableTest, ResidualIsCommittedOnlyIfTheUpdateCounts) {
  Join(/*noised=*/false, Compressed());
  const std::string first = *Answer(1).value().coded;
  EXPECT_EQ(*Answer(2, /*counted=*/0).value().coded, first);
  const std::string second = *Answer(3, /*counted=*/2).value().coded;
  EXPECT_NE(second, first);
  EXPECT_EQ(*Answer(4, /*counted=*/2).value().coded, second);
  EXPECT_NE(*Answer(5, /*counted=*/4).value().coded, second);
}

TEST_F(StageTableTest, OverlapStartsFromTheUpdateOnlyIfItCounts) {
  Join(/*noised=*/false, Overlapped());
  ASSERT_OK(Answer(1));
  ASSERT_OK(Answer(2, /*counted=*/1));
  EXPECT_FLOAT_EQ(start_, std::sin(1.0f) / 2);
  ASSERT_OK(Answer(3, /*counted=*/1));
  EXPECT_EQ(start_, 0);
}

TEST_F(StageTableTest, OverlapRefusesOtherTraining) {
  Join(/*noised=*/false, Overlapped());
  task_.set_question("derivatives");
  EXPECT_THAT(Answer(1), StatusIs(kInvalid, "wire.overlap"));
}

TEST_F(StageTableTest, NoisedRunNeverTrainsAhead) {
  Join(/*noised=*/true, Overlapped());
  EXPECT_EQ(site_.bench.overlap, nullptr);
}

TEST_F(StageTableTest, LostStateIsReportedOnlyWithoutNoise) {
  Join(/*noised=*/false, Compressed());
  EXPECT_TRUE(Answer(2, /*counted=*/1).value().answer.state_lost());
  Join(/*noised=*/true, Compressed());
  EXPECT_FALSE(Answer(4, /*counted=*/3).value().answer.state_lost());
}

TEST_F(StageTableTest, FailedTrainingIsNoisedAndChargedBeforeCompression) {
  Join(/*noised=*/true, Compressed());
  trainer_status_ = absl::InternalError("row 17 is invalid");
  ASSERT_OK_AND_ASSIGN(const TaskOutput output, Answer(1));
  EXPECT_EQ(site_.ChargedUpdates(), 1);
  ParameterVector sent(DType::kFloat32, kElements);
  ASSERT_OK(
      UploadCodecs(config_, site_.bench.spec)[0].Apply(*output.coded, &sent));
  EXPECT_THAT(sent.As<float>(), testing::Contains(testing::Ne(0)));
}

TEST_F(StageTableTest, NoiseRefusesAnUnknownTask) {
  Join(/*noised=*/true, {});
  task_.set_question("derivatives");
  EXPECT_THAT(Answer(1), StatusIs(absl::StatusCode::kFailedPrecondition,
                                  "this kind of task"));
  EXPECT_EQ(site_.ChargedUpdates(), 0);
}

TEST_F(StageTableTest, MaskingRefusesATaskOutsideASum) {
  v1::RunConfig secure;
  secure.mutable_privacy()->mutable_secure_sum();
  Join(/*noised=*/false, secure);
  EXPECT_THAT(Answer(1), StatusIs(kInvalid, "not part of a secure sum"));
  EXPECT_EQ(trainings_, 0);
}

TEST_F(StageTableTest, RunWithoutMasksRefusesASum) {
  Join(/*noised=*/true, {});
  task_.mutable_secure()->mutable_mask();
  EXPECT_THAT(Answer(1), StatusIs(kInvalid, "privacy.secure_sum"));
  EXPECT_EQ(trainings_, 0);
}

}  // namespace
}  // namespace parley
