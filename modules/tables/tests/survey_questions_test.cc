// The survey of a run with `privacy`, with real answers and secure sums, and
// with clients that come and go.
#include <deque>
#include <map>

#include "client/session/discretion.h"
#include "client/session/session_setup.h"
#include "common/config/text_format.h"
#include "common/wire/protocol.h"
#include "modules/tables/answers/declared_table.h"
#include "modules/tables/client/survey_job.h"
#include "modules/tables/tests/surveyed_sites.h"
#include "server/aggregators/masked_sum.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/secure/secure_program.h"
#include "server/round/survey_machine.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class PrivateSurveyTest : public SurveyedSites {
 protected:
  struct Site {
    SessionDriverOptions options;
    RunPrivacy privacy;
    int questions = 0;  // That it has been asked.
    int leaves_at = 0;  // It is lost instead of answering that question.
  };

  // Starts a coordinator, which resumes if there has been one.
  void Begin(const std::string& privacy) {
    config_ =
        Load("model { logistic {} } data { prepare { auto {} } } privacy { " +
             privacy + " }");
    RoundMachineOptions options;
    options.config = config_;
    options.run = config_.name();
    options.run_id = 1;
    options.term = ++term_;
    options.sealed = sealed_;
    machine_ = std::make_unique<SurveyMachine>(
        config_, options, [this](RoundContext* context) {
          return WithSecureSums(MakeSurveyProgram(config_, context), context);
        });
    Step(event::Ready{});
  }

  // Site n has 1,000 rows of n and n + 2.
  Site& Create(int n, const std::string& label = "1") {
    std::string csv = "x,y\n";
    for (int i = 0; i < 500; ++i) {
      absl::StrAppend(&csv, n, ",0\n", n + 2, ",", label, "\n");
    }
    Site& site = clients_[n];
    site.options.name = absl::StrCat("site", n);
    AnswerSurveysFrom(AddSite(csv), site.options);
    return site;
  }

  // Registers the sites before any of them answers.
  void Join(const std::vector<int>& numbers) {
    for (const int n : numbers) {
      if (!clients_.contains(n)) Create(n);
      v1::ClientMessage message;
      v1::Register& hello = *message.mutable_register_();
      hello.set_protocol_version(kProtocolVersion);
      hello.set_name(clients_[n].options.name);
      hello.set_incarnation(++session_);
      hello.add_kinds(v1::TRAIN);
      hello.add_encodings(v1::ENCODING_FLOAT32);
      for (const char* feature :
           {kSurveyFeature, kTablesFeature, "data.prepare",
            "privacy.secure_sum", "privacy.dp", "privacy.dp.rows"}) {
        hello.add_features(feature);
      }
      number_of_[session_] = n;
      events_.push_back(event::SessionOpened{session_, {}});
      events_.push_back(event::MessageReceived{session_, message});
    }
    Pass(1);
  }

  void Pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      now_ += absl::Seconds(1);
      Step(event::TimerFired{});
    }
  }

  void Step(RoundEvent event) {
    events_.push_back(std::move(event));
    for (int steps = 0; !events_.empty(); ++steps) {
      ASSERT_LT(steps, 1000) << "the survey loops";
      RoundEvent next = std::move(events_.front());
      events_.pop_front();
      for (RoundEffect& effect : machine_->Step(std::move(next), now_)) {
        Perform(effect);
      }
    }
  }

  void Perform(RoundEffect& effect) {
    if (const auto* send = std::get_if<effect::Send>(&effect)) {
      if (send->message.has_survey()) {
        Answer(send->session, send->message.survey());
      }
    } else if (const auto* seal = std::get_if<effect::SealSum>(&effect)) {
      sealed_.push_back(seal->sum);
      events_.push_back(event::SumDone{});
    } else if (const auto* open = std::get_if<effect::OpenSum>(&effect)) {
      events_.push_back(
          event::SumDone{MaskedSum().Open(open->sum, open->shares)});
    } else if (const auto* e = std::get_if<effect::StatusChanged>(&effect)) {
      status_ = e->status;
    } else if (const auto* done = std::get_if<effect::HandOver>(&effect)) {
      result_ = done->config;
    }
  }

  void Answer(SessionId session, const v1::Survey& survey) {
    Site& site = clients_[number_of_[session]];
    if (!survey.task().question().empty() &&
        ++site.questions == site.leaves_at) {
      return events_.push_back(event::SessionClosed{session, absl::OkStatus()});
    }
    DeclaredTable table;
    const auto answer = AnswerSurvey(survey, site.options, table, site.privacy);
    ASSERT_OK(answer);
    if (answer->has_summary()) {
      v1::DataSummary names = answer->summary();
      names.clear_renyi_order();  // It follows from the site's budget.
      EXPECT_EQ(OneLineText(names), R"(column { name: "x" } outcome: "y")");
    }
    v1::ClientMessage message;
    message.set_run(config_.name());
    *message.mutable_surveyed() = *answer;
    events_.push_back(event::MessageReceived{session, message});
  }

  double Mean() const {
    return result_ ? result_->data().prepare().prepared(0).number().offset()
                   : NAN;
  }
  std::vector<int> SealedSizes() const {
    std::vector<int> sizes;
    for (const auto& sum : sealed_) sizes.push_back(sum.survivors_size());
    return sizes;
  }

  v1::RunConfig config_;
  std::unique_ptr<SurveyMachine> machine_;
  std::deque<RoundEvent> events_;
  absl::Time now_ = absl::UnixEpoch();
  uint64_t term_ = 0;
  SessionId session_ = 0;
  std::map<SessionId, int> number_of_;
  std::map<int, Site> clients_;
  std::vector<v1::SealedSum> sealed_;
  v1::RunStatus status_;
  std::optional<v1::RunConfig> result_;
};

TEST_F(PrivateSurveyTest, ContinuesWithTheSurvivorsOfTheFirstQuestion) {
  Begin("secure_sum {}");
  Create(9).leaves_at = 1;
  Join({1, 2, 3, 9});
  Pass(100);
  EXPECT_EQ(Mean(), 3);
  EXPECT_THAT(SealedSizes(), ElementsAre(3, 3));
}

TEST_F(PrivateSurveyTest, PlansAgainIfNothingWasOpened) {
  Begin("secure_sum {}");
  Create(9).leaves_at = 1;
  Join({1, 2, 9});
  Pass(100);
  EXPECT_TRUE(sealed_.empty());
  Join({3});
  EXPECT_EQ(Mean(), 3);
}

TEST_F(PrivateSurveyTest, SecondQuestionWaitsForAllSurvivors) {
  Begin("secure_sum {}");
  Create(6).leaves_at = 2;
  Join({1, 2, 3, 6});
  Pass(100);
  Join({9});
  Pass(100);
  EXPECT_THAT(SealedSizes(), ElementsAre(4));
  EXPECT_THAT(status_.detail(), HasSubstr("site6"));
  Join({6});
  EXPECT_EQ(Mean(), 4);
  EXPECT_THAT(SealedSizes(), ElementsAre(4, 4));
  EXPECT_EQ(clients_[9].questions, 0);
}

TEST_F(PrivateSurveyTest, FailsIfASurvivorNeverReturns) {
  Begin("secure_sum {} } limits { unfit_seconds: 200");
  Create(6).leaves_at = 2;
  Join({1, 2, 3, 6});
  Pass(400);
  EXPECT_EQ(status_.state(), v1::FAILED);
  EXPECT_THAT(status_.detail(), HasSubstr("site6"));
}

TEST_F(PrivateSurveyTest, ResumedCoordinatorReopensTheStoredSum) {
  Begin("secure_sum {}");
  Create(6).leaves_at = 2;
  Join({1, 2, 3, 6});
  Begin("secure_sum {}");
  Join({1, 2, 3, 6, 9});
  EXPECT_EQ(Mean(), 4);
  EXPECT_THAT(SealedSizes(), ElementsAre(4, 4));
}

TEST_F(PrivateSurveyTest, ConflictInTheSumsEndsTheRun) {
  Begin("secure_sum {}");
  Create(3, "7");
  Join({1, 2, 3});
  EXPECT_EQ(status_.state(), v1::FAILED);
  EXPECT_THAT(status_.detail(), HasSubstr("0, 1, 7"));
}

TEST(FollowUpSums, AreAnnouncedOnlyByClientsThatCannotForgetASum) {
  SessionDriverOptions options;
  const auto announces = [&options] {
    const v1::Register hello = MachineOptions(options, /*gossips=*/false).hello;
    return std::ranges::count(hello.features(), kFollowUpSumsFeature) > 0;
  };
  EXPECT_FALSE(announces());
  options.may_restart = false;
  EXPECT_TRUE(announces());
  options.may_restart = true;
  options.state_folder = "state";
  EXPECT_TRUE(announces());
}

TEST_F(PrivateSurveyTest, AChangedFileOrRunIsSummarizedAgain) {
  Begin("secure_sum {}");
  const auto summarize = Create(1).options.survey;
  EXPECT_EQ(summarize(config_)->rows(), 1000);
  files_.Write("site0.csv", "x,y\n1,0\n2,1\n");
  EXPECT_EQ(summarize(config_)->rows(), 2);
  config_.mutable_data()->set_where("x > 1");
  EXPECT_EQ(summarize(config_)->rows(), 1);
}

TEST_F(PrivateSurveyTest, WithNoiseLaterQuestionsSurviveALoss) {
  Begin("dp { epsilon: 30 }");
  Create(4).leaves_at = 2;
  Join({1, 2, 3, 4});
  Pass(100);
  ASSERT_TRUE(result_);
  EXPECT_NEAR(Mean(), 3, 0.2);
  EXPECT_NEAR(result_->privacy().dp().rows(), 1000, 10);
}

TEST_F(PrivateSurveyTest, WithNoiseErrorsStayAtTheSite) {
  Begin("dp { epsilon: 3 }");
  Site& site = Create(1);
  AnswerSurveysFrom(AddSite("x,y\n1,0\n2,0,secret,3\n"), site.options);
  v1::Survey survey;
  *survey.mutable_config() = config_;
  survey.set_run_id(1);
  v1::SurveyQuestion question;
  question.mutable_magnitudes();
  question.set_share(1);
  survey.mutable_task()->set_kind(v1::SURVEY);
  survey.mutable_task()->set_question(question.SerializeAsString());
  DeclaredTable table;
  const auto answer = AnswerSurvey(survey, site.options, table, site.privacy);
  EXPECT_THAT(std::string(ReasonToReport(config_, answer.status())),
              testing::AllOf(HasSubstr("its own log"),
                             testing::Not(HasSubstr(".csv"))));
}

}  // namespace
}  // namespace parley
