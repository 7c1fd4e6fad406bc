#include "server/host/surveyed_run.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/config/load.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/host/recording_sink.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

// What comes after the survey: remembers whom it was handed.
class FakeRun final : public RunDriver {
 public:
  struct Seen {
    Mutex mu;
    CondVar changed;
    std::vector<std::string> registered GUARDED_BY(mu);
    std::vector<std::string> said GUARDED_BY(mu);
    v1::RunConfig config GUARDED_BY(mu);

    std::vector<std::string> AwaitRegistered(size_t n) {
      MutexLock lock(mu);
      while (registered.size() < n) changed.Wait(mu);
      return registered;
    }
    std::string AwaitSaid() {
      MutexLock lock(mu);
      while (said.empty()) changed.Wait(mu);
      return said[0];
    }
  };
  explicit FakeRun(Seen* seen) : seen_(*seen) {}

  void Start() override {}
  void Stop(const std::string& reason) override { Say("stop: " + reason); }
  void Suspend(const std::string& reason) override {
    Say("suspend: " + reason);
  }
  void NoteMisfit(const std::string& client, const std::string&) override {
    Say("misfit: " + client);
  }
  uint64_t Watch(StatusCallback) override { return 1; }
  void HurryChange() override {}
  SessionId OpenSession(PeerIdentity, std::shared_ptr<SessionSink>) override {
    return ++last_;
  }
  void Receive(SessionId, v1::ClientMessage message) override {
    MutexLock lock(seen_.mu);
    if (message.has_register_()) {
      seen_.registered.push_back(message.register_().name());
    }
    seen_.changed.SignalAll();
  }
  void CloseSession(SessionId session, const absl::Status&) override {
    Say(absl::StrCat("closed ", session));
  }
  void OpenDownload(const v1::DownloadRequest&, DownloadReady ready,
                    BreakOff) override {
    std::move(ready)(absl::NotFoundError("none"));
  }
  void OpenUpload(const v1::TransferHeader&, UploadReady ready,
                  BreakOff) override {
    std::move(ready)(absl::NotFoundError("none"));
  }

 private:
  void Say(std::string what) {
    MutexLock lock(seen_.mu);
    seen_.said.push_back(std::move(what));
    seen_.changed.SignalAll();
  }
  Seen& seen_;
  std::atomic<SessionId> last_ = 0;
};

class SurveyedRunTest : public ::testing::Test {
 protected:
  SurveyedRunTest() {
    const auto* info = ::testing::UnitTest::GetInstance()->current_test_info();
    folder_ = std::filesystem::path(::testing::TempDir()) /
              (std::string("parley_surveyed_") + info->name());
    std::filesystem::remove_all(folder_);
  }
  ~SurveyedRunTest() override {
    run_.reset();
    std::filesystem::remove_all(folder_);
  }

  void Begin(const std::string& more = "", const std::string& cohort = "") {
    SurveyedRunOptions options;
    ASSERT_OK_AND_ASSIGN(
        options.config,
        LoadRunText(absl::StrCat("model { logistic {} } data { prepare { auto "
                                 "{} } } local { gd {} step_size { initial: 1 "
                                 "} } cohort { min: 2 ",
                                 cohort, " } stop { rounds: 1 } ", more),
                    "/ours.textproto"));
    options.folder = folder_;
    options.clock = clock_.get();
    options.control = &control_;
    options.setup = &setup_;
    options.make = [this](v1::RunConfig config)
        -> absl::StatusOr<std::unique_ptr<RunDriver>> {
      MutexLock lock(seen_.mu);
      seen_.config = std::move(config);
      return std::make_unique<FakeRun>(&seen_);
    };
    options.on_over = [] {};
    options.on_end = [this](const v1::RunStatus& status) {
      MutexLock lock(mu_);
      end_ = status;
      changed_.SignalAll();
    };
    ASSERT_OK_AND_ASSIGN(run_, SurveyedRun::Create(std::move(options)));
    run_->Watch([this](const v1::RunStatus& status) {
      MutexLock lock(mu_);
      details_.push_back(status.detail());
      changed_.SignalAll();
    });
    run_->Start();
  }
  struct Client {
    std::shared_ptr<RecordingSink> sink = std::make_shared<RecordingSink>();
    SessionId id = 0;
  };
  Client Join(const std::string& name, bool answers = true) {
    v1::ClientMessage hello = Hello(name);
    if (answers) hello.mutable_register_()->add_features(kSurveyFeature);
    Client client;
    client.id = run_->OpenSession({}, client.sink);
    run_->Receive(client.id, std::move(hello));
    return client;
  }
  static void AwaitSurvey(Client& client) {
    client.sink->Await(
        [](const auto& message) { return message.has_survey(); });
  }
  void Answer(Client& client, const std::string& column) {
    AwaitSurvey(client);
    v1::ClientMessage message;
    message.set_run("ours");
    v1::DataSummary& summary = *message.mutable_surveyed()->mutable_summary();
    summary.set_rows(20);
    summary.add_label(0);
    summary.add_label(1);
    v1::ColumnSummary& text = *summary.add_column();
    text.set_name(column);
    text.set_texts(20);
    v1::TextCount& count = *text.add_text();
    count.set_text("flu");
    count.set_rows(20);
    run_->Receive(client.id, std::move(message));
  }
  std::string AwaitDetail(const std::string& part) {
    MutexLock lock(mu_);
    for (size_t i = 0;; ++i) {
      while (i >= details_.size()) changed_.Wait(mu_);
      if (absl::StrContains(details_[i], part)) return details_[i];
    }
  }
  v1::RunStatus AwaitEnd() {
    MutexLock lock(mu_);
    while (!end_) changed_.Wait(mu_);
    return *end_;
  }

  std::filesystem::path folder_;
  FakeRun::Seen seen_;
  Mutex mu_;
  CondVar changed_;
  std::vector<std::string> details_ GUARDED_BY(mu_);
  std::optional<v1::RunStatus> end_ GUARDED_BY(mu_);
  const std::unique_ptr<Clock> clock_ = MakeRealClock();
  ThreadPool control_{2}, setup_{1};
  std::unique_ptr<SurveyedRun> run_;
};

TEST_F(SurveyedRunTest, AsksThenHandsItsClientsOver) {
  Begin();
  Client a = Join("a"), b = Join("b");
  Answer(a, "illness");
  AwaitDetail("waiting for 1 of 2");
  Answer(b, "illness");
  EXPECT_THAT(seen_.AwaitRegistered(2), ElementsAre("a", "b"));
  {
    MutexLock lock(seen_.mu);
    EXPECT_EQ(seen_.config.model().features(), 1);
    EXPECT_FALSE(NeedsSurvey(seen_.config));
  }
  // What comes later is for the run itself.
  Join("c");
  EXPECT_EQ(seen_.AwaitRegistered(3).back(), "c");
  run_->CloseSession(b.id, absl::OkStatus());
  EXPECT_EQ(seen_.AwaitSaid(), "closed 2");
}

TEST_F(SurveyedRunTest, HandsOverSessionsThatHaveNotRegisteredYet) {
  Begin();
  Client late;
  late.id = run_->OpenSession({}, late.sink);
  Client a = Join("a"), b = Join("b");
  Answer(a, "illness");
  Answer(b, "illness");
  seen_.AwaitRegistered(2);
  run_->Receive(late.id, Hello("late"));
  EXPECT_EQ(seen_.AwaitRegistered(3).back(), "late");
}

TEST_F(SurveyedRunTest, WaitsForClientsWhoseDataGoesTogether) {
  Begin();
  Client a = Join("a"), b = Join("b");
  Answer(a, "illness");
  Answer(b, "Krankheit");
  EXPECT_THAT(AwaitDetail("a has no column"), HasSubstr("rename="));
  run_->CloseSession(b.id, absl::OkStatus());
  Client c = Join("c");
  Answer(c, "illness");
  EXPECT_THAT(seen_.AwaitRegistered(2), ElementsAre("a", "c"));
}

TEST_F(SurveyedRunTest, AsksOnlyThoseThatTheRunIsFor) {
  Begin("", "clients: 'north-*'");
  AwaitDetail("waiting for 2 of 2 clients named north-*");
  Client south = Join("south-1");
  EXPECT_THAT(south.sink->AwaitGoodbye().reason(), HasSubstr("other names"));
  run_->NoteMisfit("west-1", "its name");  // says a host
  EXPECT_THAT(AwaitDetail("west-1: its name"), HasSubstr("south-1: "));
  Client a = Join("north-1"), b = Join("north-2");
  Answer(a, "illness");
  Answer(b, "illness");
  EXPECT_THAT(seen_.AwaitRegistered(2), ElementsAre("north-1", "north-2"));
  run_->NoteMisfit("west-1", "its name");
  EXPECT_EQ(seen_.AwaitSaid(), "misfit: west-1");
}

TEST_F(SurveyedRunTest, AClientThatIsBackNeedsNoSecondLook) {
  Begin();
  Client a = Join("a");
  Answer(a, "illness");
  AwaitDetail("waiting for 1 of 2");
  run_->CloseSession(a.id, absl::CancelledError());
  Client again = Join("a"), b = Join("b");
  Answer(b, "illness");
  EXPECT_EQ(seen_.AwaitRegistered(2).size(), 2);
  for (const v1::ServerMessage& message : again.sink->messages()) {
    EXPECT_FALSE(message.has_survey());
  }
}

TEST_F(SurveyedRunTest, SaysWhyAClientIsNotTaken) {
  Begin("limits { unfit_seconds: 1 }");
  Client old = Join("old", /*answers=*/false);
  EXPECT_THAT(old.sink->AwaitGoodbye().reason(), HasSubstr("release 0.2"));
  Client a = Join("a");
  AwaitSurvey(a);
  v1::ClientMessage message;
  message.set_run("ours");
  message.mutable_surveyed()->set_failure("mine.csv: no such file");
  run_->Receive(a.id, std::move(message));
  EXPECT_THAT(a.sink->AwaitGoodbye().reason(), HasSubstr("no such file"));
  // Nobody is there that it goes with.
  const v1::RunStatus end = AwaitEnd();
  EXPECT_EQ(end.state(), v1::FAILED);
  EXPECT_THAT(end.detail(), HasSubstr("a: mine.csv: no such file"));
}

TEST_F(SurveyedRunTest, EndsWhileItAsks) {
  Begin();
  Client a = Join("a");
  AwaitSurvey(a);
  run_->Suspend("a reboot");
  EXPECT_TRUE(a.sink->AwaitGoodbye().retry());
  EXPECT_EQ(AwaitEnd().state(), v1::STOPPED);
  std::ifstream status(folder_ / "status.json");
  const std::string text{std::istreambuf_iterator<char>(status), {}};
  EXPECT_THAT(text, HasSubstr("a reboot"));
  run_.reset();
  end_.reset();
  Begin();  // and begins anew
  run_->Stop("enough");
  EXPECT_EQ(AwaitEnd().detail(), "enough");
}

}  // namespace
}  // namespace parley
