// What a rendezvous writes when its disk fails.
#include "server/rendezvous/rendezvous_driver.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/files/safetensors.h"
#include "common/setup/load.h"
#include "common/wire/protocol.h"
#include "server/host/final_model_gate.h"
#include "server/store/recorded_run.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/status_matchers.h"
#include "tests/support/virtual_clock.h"
#include "tests/unit/driver/fake_client.h"
#include "tests/unit/store/folder.h"

namespace {

std::atomic<int> failing_syncs = 0;  // that come

}  // namespace

// In the place of the C library's: a disk that fails cannot be had otherwise.
extern "C" int fsync(int) {
  if (failing_syncs == 0) return 0;
  --failing_syncs;
  errno = EIO;
  return -1;
}

namespace parley {
namespace {

class DeafSink final : public SessionSink {
 public:
  void Send(v1::ServerMessage) override {}
  void Close(const absl::Status&) override {}
};

class HearingSink final : public SessionSink {
 public:
  void Send(v1::ServerMessage message) override {
    hears_of_peers_ |= message.has_membership();
  }
  void Close(const absl::Status&) override {}
  bool hears_of_peers() const { return hears_of_peers_; }

 private:
  bool hears_of_peers_ = false;
};

class RendezvousDriverTest : public ::testing::Test {
 protected:
  void SetUp() override {
    folder_ = TestFolder();
    Open(/*resume=*/false);
  }
  void Open(bool resume) {
    driver_.reset();
    end_.reset();
    ASSERT_OK_AND_ASSIGN(
        v1::RunConfig config,
        LoadRunText("model { mlp { hidden: 2 } features: 4 classes: 3 } "
                    "local { sgd {} step_size { initial: 0.1 } } "
                    "gossip { topology { ring {} } } "
                    "data { partition { parts: 2 } } stop { rounds: 5 }",
                    "/x/run"));
    BasicDriverOptions options;
    options.config = std::move(config);
    options.folder = folder_;
    options.resume = resume;
    options.clock = &clock_;
    options.control = &control_;
    options.work = &work_;
    options.say = [](LogLevel, const std::string&) {};
    options.on_end = [this](const v1::RunStatus& status) { end_ = status; };
    ASSERT_OK_AND_ASSIGN(driver_, RendezvousDriver::Create(std::move(options)));
    driver_->Start();
  }
  ~RendezvousDriverTest() override { failing_syncs = 0; }

  SessionId Join(const std::string& name, std::shared_ptr<SessionSink> sink =
                                              std::make_shared<DeafSink>()) {
    const SessionId session = driver_->OpenSession(
        {.address = "ip", .certificate_name = ""}, std::move(sink));
    v1::ClientMessage message;
    v1::Register& hello = *message.mutable_register_();
    hello.set_protocol_version(kProtocolVersion);
    hello.set_name(name);
    hello.set_incarnation(1);
    hello.add_kinds(v1::TRAIN);
    hello.add_encodings(v1::ENCODING_FLOAT32);
    hello.add_features("gossip");
    hello.set_peer_address("h:1");
    driver_->Receive(session, std::move(message));
    return session;
  }
  // With a model of its own.
  void EndAlone(SessionId session, uint64_t hash) {
    v1::ClientMessage message;
    message.set_run("run");
    message.set_term(1);
    message.mutable_peer_done()->set_model_hash(hash);
    driver_->Receive(session, std::move(message));
  }
  void RunToTheEnd() {
    for (int i = 0; i < 20; ++i) {
      control_.RunAll();
      work_.RunAll();
    }
    ASSERT_TRUE(end_);
  }
  std::string StateOfFile() {
    auto json = Json::Parse(absl::StripTrailingAsciiWhitespace(
        ReadAll(absl::StrCat(folder_, "/", kStatusFile))));
    EXPECT_OK(json);
    return *json->Find("state")->AsString();
  }

  std::string folder_;
  VirtualClock clock_;
  ManualExecutor control_, work_;
  std::optional<v1::RunStatus> end_;
  std::unique_ptr<RendezvousDriver> driver_;
};

TEST_F(RendezvousDriverTest, ARunEndsAsItsFilesSay) {
  Join("a");
  Join("b");
  driver_->Stop("enough");
  driver_->Stop("enough");  // The first one waits for the peers' average.
  ASSERT_NO_FATAL_FAILURE(RunToTheEnd());
  EXPECT_EQ(end_->state(), v1::STOPPED);
  EXPECT_EQ(end_->detail(), "enough; no average of the peers has arrived");
  EXPECT_EQ(StateOfFile(), "stopped");
  ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(folder_));
  EXPECT_EQ(run.ended->state(), "STOPPED");
  EXPECT_EQ(run.membership->member_size(), 2);
}

// A site may have saved a later average, which that model would replace.
TEST_F(RendezvousDriverTest, SitesGetNoModelFromBeforeTheRunWasResumed) {
  const auto stop = [this] {
    for (int i = 0; i < 2; ++i) driver_->Stop("enough");
    RunToTheEnd();
  };
  const std::string site = "a";
  Join("a");
  Join("b");
  stop();
  ASSERT_OK(WriteSafetensors(absl::StrCat(folder_, "/", kModelFile), {}, {}));
  EXPECT_OK(FinalModelGate().Check(folder_, &site));
  Open(/*resume=*/true);
  stop();
  EXPECT_TRUE(absl::IsNotFound(FinalModelGate().Check(folder_, &site)));
  EXPECT_OK(FinalModelGate().Check(folder_, /*site=*/nullptr));
}

TEST_F(RendezvousDriverTest, SeveralModelsAreToldWithWhatMakesOneOfThem) {
  const SessionId a = Join("a"), b = Join("b");
  for (const char* name : {"a", "b"}) {
    WriteAll(absl::StrCat(folder_, "/model.", name, ".safetensors"), "");
  }
  EndAlone(a, 1);
  EndAlone(b, 2);
  RunToTheEnd();
  EXPECT_EQ(end_->state(), v1::FAILED);
  EXPECT_EQ(end_->models(), 2);
  const std::string reason = end_->detail();
  EXPECT_THAT(reason,
              testing::EndsWith(absl::StrCat(
                  "2 different models: the final averaging failed (see the "
                  "peers' logs); to "
                  "merge them into one model, run: parley model average ",
                  folder_, "/model.*.safetensors --out ", folder_,
                  "/model.safetensors")));
  EXPECT_EQ(StateOfFile(), "failed");
  EXPECT_THAT(ReadAll(absl::StrCat(folder_, "/", kStatusFile)),
              testing::HasSubstr("\"models\":2"));
  ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(folder_));
  EXPECT_EQ(run.ended->reason(), reason);
  // Nobody will come to a coordinator that takes it up.
  Open(/*resume=*/true);
  RunToTheEnd();
  EXPECT_EQ(end_->state(), v1::FAILED);
  EXPECT_EQ(end_->models(), 2);
  EXPECT_EQ(end_->detail(), reason);
}

// A coordinator started anew would not know of it.
TEST_F(RendezvousDriverTest, NobodyHearsOfAMembershipThatThereIsNoRoomFor) {
  FaultyDisk disk(folder_);
  disk.SetRoom(0);
  const auto sink = std::make_shared<HearingSink>();
  Join("a", sink);
  Join("b");
  control_.RunAll();
  EXPECT_FALSE(sink->hears_of_peers());
  disk.MakeRoom();
  clock_.Advance(absl::Seconds(1));
  control_.RunAll();
  work_.RunAll();  // the journal's sync
  control_.RunAll();
  EXPECT_TRUE(sink->hears_of_peers());
  for (int i = 0; i < 2; ++i) driver_->Stop("enough");
  RunToTheEnd();
  ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(folder_));
  EXPECT_EQ(run.membership->member_size(), 2);
}

// The journal's sync is under way at the end, and the disk says only once that
// it has lost something.
TEST_F(RendezvousDriverTest, ASyncThatFailsAtTheEndFailsTheRun) {
  Join("a");
  Join("b");
  control_.RunAll();  // all are there: the membership is to be synced
  for (int i = 0; i < 2; ++i) driver_->Stop("enough");
  control_.RunAll();
  failing_syncs = 1;
  RunToTheEnd();
  EXPECT_EQ(failing_syncs, 0);
  EXPECT_EQ(end_->state(), v1::FAILED);
  EXPECT_EQ(StateOfFile(), "failed");
  ASSERT_OK_AND_ASSIGN(const RecordedRun run, ReadRecordedRun(folder_));
  EXPECT_EQ(run.ended->state(), "FAILED");
}

}  // namespace
}  // namespace parley
