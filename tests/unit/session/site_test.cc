#include "client/session/site.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "common/base/data_root.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/session/session_driver_fixture.h"
#include "tests/unit/store/folder.h"

namespace parley::site_test {
namespace {

using ::testing::HasSubstr;

constexpr absl::StatusCode kRefused = absl::StatusCode::kFailedPrecondition;

TEST(SiteFileTest, IsReadOrRefusedWithAllItsErrors) {
  const std::string path = TestFolder() + "/site.textproto";
  WriteAll(path, "models: [\"mlp\", \"exported\"]\nmax_task_minutes: 1.5\n");
  ASSERT_OK_AND_ASSIGN(const v1::Site site, LoadSite(path));
  EXPECT_EQ(site.models_size(), 2);
  EXPECT_EQ(site.max_task_minutes(), 1.5);

  WriteAll(path,
           "max_parameter: 5\n"
           "models: \"mpl\"\n"
           "max_local_steps: 0\n"
           "max_task_minutes: -1\n");
  const absl::Status wrong = LoadSite(path).status();
  EXPECT_THAT(wrong, StatusIs(absl::StatusCode::kInvalidArgument,
                              path + ":1: Site has no field max_parameter"));
  for (const char* line : {":2: models[0] is unknown", "did you mean mlp",
                           ":3: max_local_steps is 0: must be >= 1",
                           ":4: max_task_minutes is -1: must be > 0"}) {
    EXPECT_THAT(std::string(wrong.message()), HasSubstr(line));
  }
}

TEST(SiteTest, BoundsWhatARunAsksFor) {
  ASSERT_OK_AND_ASSIGN(
      const ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32, {{"w", {100}, MergeRule::kMean}}));
  v1::RunConfig config;
  config.mutable_model()->mutable_mlp();
  EXPECT_OK(AllowsRun(v1::Site(), config, spec));

  v1::Site site;
  site.set_max_parameters(99);
  EXPECT_THAT(AllowsRun(site, config, spec),
              StatusIs(kRefused,
                       "has 100 parameters; this site's limit is 99 "
                       "(max_parameters"));
  site.set_max_parameters(100);
  site.set_max_update_bytes(200);
  EXPECT_THAT(AllowsRun(site, config, spec), StatusIs(kRefused, "400 bytes"));
  config.mutable_wire()->set_up(v1::ENCODING_BFLOAT16);
  EXPECT_OK(AllowsRun(site, config, spec));
  config.mutable_gossip()->mutable_gradient_tracking();
  EXPECT_THAT(AllowsRun(site, config, spec), StatusIs(kRefused, "800 bytes"));
  site.clear_max_update_bytes();
  site.add_models("softmax");
  site.add_models("logistic");
  EXPECT_THAT(AllowsRun(site, config, spec),
              StatusIs(kRefused,
                       "mlp, which is not allowed; this site's limit is the "
                       "list [softmax, logistic] (models"));
}

class SiteSessionTest : public SessionDriverTest {
 protected:
  // Trains in a round, and returns what the coordinator is told of it.
  std::string FailureOfRound(int64_t round) {
    Task(round, v1::TRAIN, v1::ENCODING_FLOAT32, {5, 6});
    Work();
    EXPECT_TRUE(last_sent().has_task_failed());
    return last_sent().task_failed().reason();
  }
};

TEST_F(SiteSessionTest, LeavesARunThatAsksForMore) {
  site_.set_max_parameters(1);
  Start();
  Receive(Registered());
  ASSERT_TRUE(last_sent().has_leave());
  EXPECT_TRUE(last_sent().leave().unfit());
  EXPECT_THAT(last_sent().leave().reason(), HasSubstr("limit is 1 "));
  EXPECT_EQ(trainers_made_, 0);
}

TEST_F(SiteSessionTest, EndsATaskThatTakesTooLong) {
  site_.set_max_task_minutes(2);
  Join();
  train_ = [this](const TrainTask& task, ParameterVector&) {
    clock_.Advance(absl::Seconds(119));
    EXPECT_FALSE(*task.cancelled);
    clock_.Advance(absl::Seconds(1));
    EXPECT_TRUE(*task.cancelled);
    return absl::CancelledError("wanted no more");
  };
  EXPECT_THAT(FailureOfRound(1), HasSubstr("limit is 2 minutes"));
  // The next one has its own time.
  train_ = [this](const TrainTask&, ParameterVector&) {
    clock_.Advance(absl::Seconds(119));
    return TrainResult{10, 3, {{"loss", 0.5}}};
  };
  Task(2, v1::TRAIN, v1::ENCODING_FLOAT32, {5, 6});
  Work();
  EXPECT_TRUE(last_sent().has_update_ready());
}

TEST_F(SiteSessionTest, LeavesARunWhoseTasksAreTooMuchTwiceInARow) {
  site_.set_max_local_steps(2);
  Join();
  EXPECT_THAT(FailureOfRound(1), HasSubstr("takes 3 local steps"));
  Task(2, v1::TRAIN, v1::ENCODING_FLOAT32, {5, 6});
  Work();
  EXPECT_TRUE(transport_.sent.rbegin()[1].has_task_failed());
  ASSERT_TRUE(last_sent().has_leave());
  EXPECT_TRUE(last_sent().leave().unfit());
}

TEST_F(SiteSessionTest, SendsNothingThatIsOverALimit) {
  site_.set_max_update_bytes(8);
  Join();
  // Whatever the run file said of encodings.
  Task(1, v1::TRAIN, v1::ENCODING_FLOAT64, {5, 6});
  Work();
  ASSERT_TRUE(last_sent().has_task_failed());
  EXPECT_THAT(last_sent().task_failed().reason(), HasSubstr("16 bytes"));
}

TEST_F(SiteSessionTest, EndsAPeersRoundThatTakesTooLong) {
  site_.set_max_task_minutes(2);
  train_ = [this](const TrainTask& task, ParameterVector&) {
    clock_.Advance(absl::Minutes(2));
    EXPECT_TRUE(*task.cancelled);
    return absl::CancelledError("wanted no more");
  };
  const auto trainer = TrainWithin(
      site_, &clock_, std::make_unique<FakeTrainer>(&train_, accepts_));
  ParameterVector parameters(DType::kFloat32, 2);
  EXPECT_THAT(trainer->Train(TrainTask(), parameters),
              StatusIs(kRefused, "limit is 2 minutes"));
}

TEST(DataRootOfRunFilesTest, AllThatLiesOutsideIsToldByLine) {
  const std::string folder = TestFolder();
  ASSERT_OK(SetDataRoot(folder));
  const auto run = LoadRunText(
      "model { logistic {} }\n"
      "data { train { csv { path: \"/etc/passwd\" target: \"y\" } }\n"
      "  partition { index_file { path: \"../parts\" } } }\n"
      "start { run: \"/var/runs/first\" }\n",
      folder + "/run.textproto");
  EXPECT_OK(SetDataRoot(""));
  for (const char* line :
       {":2: data.train.csv.path cannot be used: /etc/passwd is not in ",
        ":3: data.partition.index_file.path cannot be used: ",
        ":4: start.run cannot be used: /var/runs/first is not in "}) {
    EXPECT_THAT(run, StatusIs(absl::StatusCode::kInvalidArgument, line));
  }
}

}  // namespace
}  // namespace parley::site_test
