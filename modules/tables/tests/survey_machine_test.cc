// The survey, as its clients see it on the wire.

#include "server/round/survey_machine.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "common/setup/load.h"
#include "common/wire/protocol.h"
#include "server/algorithms/programs.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

class SurveyTest : public ::testing::Test {
 protected:
  void Begin(const std::string& more) {
    config_ = *LoadRunText(
        "model { logistic {} } local { gd {} step_size { initial: 1 } } "
        "stop { rounds: 1 } " +
            more,
        "/run.textproto");
    RoundMachineOptions options;
    options.config = config_;
    options.run = "run";
    machine_ = std::make_unique<SurveyMachine>(
        config_, options, [this](RoundContext* context) {
          return MakeSurveyProgram(config_, context);
        });
    Step(event::Ready{});
  }
  void Step(RoundEvent event) {
    for (RoundEffect& effect : machine_->Step(std::move(event), now_)) {
      if (const auto* send = std::get_if<effect::Send>(&effect)) {
        last_[send->session] = send->message;
      } else if (const auto* e = std::get_if<effect::StatusChanged>(&effect)) {
        status_ = e->status;
      } else if (const auto* done = std::get_if<effect::HandOver>(&effect)) {
        results_.push_back(*done);
      }
    }
  }
  void Pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      now_ += absl::Seconds(1);
      Step(event::TimerFired{});
    }
  }
  void Join(SessionId id, bool answers = true) {
    v1::ClientMessage message;
    v1::Register& hello = *message.mutable_register_();
    hello.set_protocol_version(kProtocolVersion);
    hello.set_name(absl::StrCat("site", id));
    hello.set_incarnation(1);
    hello.add_kinds(v1::TRAIN);
    hello.add_encodings(v1::ENCODING_FLOAT32);
    if (answers) hello.add_features(kSurveyFeature);
    Step(event::SessionOpened{id, {}});
    Step(event::MessageReceived{id, message});
  }
  void Answer(SessionId id, const std::string& column = "age") {
    v1::ClientMessage message;
    message.set_run("run");
    v1::DataSummary& summary = *message.mutable_surveyed()->mutable_summary();
    summary.add_label(0);
    summary.add_label(1);
    summary.add_column()->set_name(column);
    Step(event::MessageReceived{id, message});
  }

  v1::RunConfig config_;
  std::unique_ptr<SurveyMachine> machine_;
  absl::Time now_ = absl::UnixEpoch();
  std::map<SessionId, v1::ServerMessage> last_;
  v1::RunStatus status_;
  std::vector<effect::HandOver> results_;
};

TEST_F(SurveyTest, WaitsForEveryConnectedSiteAndKeepsThemWaiting) {
  Begin("cohort { min: 1 }");
  Join(1);
  Join(2);
  EXPECT_TRUE(last_[1].has_survey());
  Answer(1);
  EXPECT_TRUE(last_[2].has_survey());
  Pass(60);  // They send no heartbeats.
  EXPECT_TRUE(results_.empty());
  EXPECT_THAT(last_[1].notice().text(), HasSubstr("site2"));
  Answer(2);
  ASSERT_EQ(results_.size(), 1);
  EXPECT_EQ(results_[0].config.model().features(), 1);
}

TEST_F(SurveyTest, AsksExpectedSitesTogether) {
  Begin("cohort { min: 2 expected: 2 }");
  Join(1);
  Join(2);
  EXPECT_TRUE(last_[1].has_survey());
  EXPECT_TRUE(last_[2].has_survey());
}

TEST_F(SurveyTest, WaitsForExpectedSites) {
  Begin("cohort { min: 1 expected: 2 }");
  Join(1);
  Pass(1);
  ASSERT_TRUE(last_[1].has_survey());
  Answer(1);
  Pass(30);
  EXPECT_TRUE(results_.empty());
  Join(2);
  Answer(2);
  EXPECT_EQ(results_.size(), 1);
}

TEST_F(SurveyTest, WaitsOnlyAMinuteForExpectedSites) {
  Begin("cohort { min: 1 expected: 2 }");
  Join(1);
  Pass(1);
  ASSERT_TRUE(last_[1].has_survey());
  Answer(1);
  Pass(61);
  EXPECT_EQ(results_.size(), 1);
}

TEST_F(SurveyTest, HonoursDeadlineAndQuorum) {
  Begin("cohort { min: 2 deadline_seconds: 5 quorum: 0.5 }");
  Join(1);
  Answer(1);
  Pass(20);
  EXPECT_TRUE(results_.empty());  // The run starts with `min` sites.
  Join(2);
  Pass(5);
  ASSERT_EQ(results_.size(), 1);
  EXPECT_TRUE(results_[0].started);
}

TEST_F(SurveyTest, WaitsForSitesWhoseDataAgree) {
  Begin("cohort { min: 2 }");
  Join(1);
  Answer(1);
  Join(2);
  Answer(2, "Alter");
  Pass(1);
  EXPECT_TRUE(status_.no_client_fits());
  EXPECT_THAT(status_.detail(), HasSubstr("site1 has no column Alter"));
  Pass(10);
  EXPECT_THAT(last_[1].notice().text(), HasSubstr("coordinator's log"));
  EXPECT_THAT(last_[1].notice().text(), testing::Not(HasSubstr("Alter")));
  Step(event::SessionClosed{2, absl::OkStatus()});
  Pass(15);
  Join(3);
  Answer(3);
  EXPECT_EQ(results_.size(), 1);
}

TEST_F(SurveyTest, DoesNotTellTheSitesWhyItFailed) {
  Begin("cohort { min: 2 }");
  Join(1);
  Step(event::RunWritten{v1::FAILED});
  EXPECT_THAT(last_[1].goodbye().reason(), HasSubstr("coordinator's log"));
}

TEST_F(SurveyTest, SaysWhyNoSiteFitsAndGivesUp) {
  Begin("cohort { min: 2 } limits { unfit_seconds: 3 }");
  Join(1, /*answers=*/false);
  EXPECT_THAT(last_[1].goodbye().reason(),
              HasSubstr("use parley-client with --data"));
  Join(2);
  v1::ClientMessage message;
  message.set_run("run");
  message.mutable_surveyed()->set_failure("no such file");
  Step(event::MessageReceived{2, message});
  EXPECT_EQ(last_[2].goodbye().reason(), "no such file");
  Pass(4);
  EXPECT_EQ(status_.state(), v1::FAILED);
  EXPECT_THAT(status_.detail(), HasSubstr("site2: no such file"));
}

}  // namespace
}  // namespace parley
