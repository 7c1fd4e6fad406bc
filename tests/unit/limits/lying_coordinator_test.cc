// A client whose coordinator says anything: what it ought to, changed at some
// place or come at the wrong time. The client ends when it is told to, and
// leaves no file outside its folder. Other lies are told by
// --gtest_random_seed.
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "client/session/config_trainer.h"
#include "client/session/session_driver.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "modules/tables/survey/survey.h"
#include "tests/support/manual_executor.h"
#include "tests/support/status_matchers.h"
#include "tests/support/virtual_clock.h"
#include "tests/unit/files/files_testing.h"
#include "tests/unit/limits/nonsense.h"
#include "tests/unit/session/fake_transport.h"

namespace parley {
namespace {

constexpr char kName[] = "ann";
constexpr int kKinds = 11;  // of a coordinator's messages
constexpr char kRun[] = R"(
    name: "run"
    model { mlp { hidden: 3 } features: 2 classes: 2 }
    data { held_out: 0.25 }
    local { sgd { batch_size: 2 steps: 3 } step_size { initial: 0.1 } }
    cohort { min: 1 }
    stop { rounds: 10 })";
constexpr char kGossipRun[] = R"(
    name: "run"
    model { logistic {} features: 2 }
    data { partition { parts: 2 } }
    local { sgd { batch_size: 2 steps: 3 } step_size { initial: 0.1 } }
    gossip { topology { ring {} } }
    stop { rounds: 10 })";

// A peer that does nothing but hold its client to PeerHost's contract.
class IdlePeer final : public PeerHost {
 public:
  absl::Status Open(const v1::Registered&, const std::string&,
                    std::function<void(v1::PeerStatus)>) override {
    return absl::OkStatus();
  }
  void Judge(const v1::PeerVerdict&) override {}
  v1::ResultPiece ReadResult(const v1::ResultRequest&) override { return {}; }
  absl::StatusOr<std::string> Listen(const std::string&) override {
    return "127.0.0.1:1";
  }
  absl::Status Begin(Setup setup) override {
    EXPECT_FALSE(runs());
    const auto& members = setup.membership.member();
    EXPECT_TRUE(std::any_of(members.begin(), members.end(),
                            [](const auto& m) { return m.name() == kName; }));
    on_done_ = std::move(setup.on_done);
    return absl::OkStatus();
  }
  void Update(const v1::Membership& membership) override {
    EXPECT_TRUE(runs());
    for (int i = 0; i < membership.member_size(); ++i) {
      EXPECT_EQ(membership.member(i).index(), i);
    }
  }
  void Leave(const std::string& reason) override { Stop(reason); }
  void Stop(const std::string&) override {
    if (auto done = std::exchange(on_done_, nullptr)) {
      std::move(done)(absl::CancelledError("stopped"));
    }
  }
  bool runs() const { return on_done_ != nullptr; }

 private:
  absl::AnyInvocable<void(absl::StatusOr<v1::PeerDone>) &&> on_done_;
};

class LyingCoordinatorTest : public testing::TestWithParam<const char*> {
 protected:
  LyingCoordinatorTest() : config_(*LoadRunText(GetParam(), "run.textproto")) {
    spec_ = *ModelSpecOf(config_);
    WriteBytes(data_, "a,b,y\n1,2,0\n2,1,1\n3,5,0\n5,3,1\n4,1,1\n1,4,0\n");
  }

  void Start() {
    done_.reset();
    SessionDriverOptions options;
    options.servers = {"a:1", "b:1"};
    options.name = kName;
    options.incarnation = 7;
    options.state_folder = folder_.path() + "/state";
    options.max_model_bytes = 1 << 20;
    if (!config_.has_gossip()) {  // else it was not to be asked
      options.survey = [this](const v1::RunConfig& config) {
        return SummarizeOwn(OwnData(), config);
      };
    }
    options.log = [this](LogLevel, absl::string_view text) {
      ++lines_;
      longest_ = std::max(longest_, text.size());
      for (const char c : text) {
        EXPECT_FALSE(absl::ascii_iscntrl(static_cast<unsigned char>(c)))
            << text;
      }
    };
    session_ = *SessionDriver::Create(
        options, {&transport_, &clock_, &control_, &work_, &peer_},
        [this](const v1::RunConfig& config, std::optional<int32_t> part) {
          return MakeConfigTrainer(config, part, OwnData());
        });
    session_->Start([this](absl::Status status) { done_ = status; });
    control_.RunAll();
  }
  std::string OwnData() const { return "csv:" + data_ + ",target=y"; }

  // Mostly what comes next.
  int Kind() {
    if (transport_.session->listener != heard_) {
      heard_ = transport_.session->listener;
      next_ = 0;
    }
    return rng_.Below(4) == 0 ? static_cast<int>(rng_.Below(kKinds))
                              : next_++ % kKinds;
  }

  v1::ServerMessage Honest() {
    v1::ServerMessage message;
    message.set_run("run");
    message.set_term(term_);
    v1::TaskId task;
    task.set_run("run");
    task.set_term(term_);
    task.set_round(round_);
    task.set_client(kName);
    switch (Kind()) {
      case 0: {
        v1::Registered& r = *message.mutable_registered();
        *r.mutable_config() = config_;
        r.set_lease_ms(1000);
        r.set_heartbeat_ms(300);
        *r.mutable_spec() = SpecToProto(spec_);
        r.set_spec_hash(spec_.Hash());
        r.set_run_id(42);
        // After a lie about a later term, only a new process is accepted.
        r.set_token(std::to_string(round_));
        break;
      }
      case 1:
      case 5: {
        task.set_round(++round_);
        v1::Task& t = *message.mutable_task();
        *t.mutable_task() = task;
        t.set_kind(rng_.Below(3) == 0 ? v1::EVALUATE : v1::TRAIN);
        t.set_update_encoding(v1::ENCODING_FLOAT32);
        *t.add_payloads() =
            PayloadFor(kModelPayload, spec_, v1::ENCODING_FLOAT32);
        if (rng_.Below(2) == 0) break;
        t.set_update_inline(true);
        t.add_chunks()->set_data(std::string(t.payloads(0).bytes(), '\0'));
        t.mutable_chunks(0)->set_checksum(Checksum(t.chunks(0).data()));
        break;
      }
      case 2:
        *message.mutable_grant_upload()->mutable_task() = task;
        break;
      case 3:
        *message.mutable_verdict()->mutable_task() = task;
        message.mutable_verdict()->set_accepted(true);
        break;
      case 4:
        *message.mutable_task_over()->mutable_task() = task;
        break;
      case 6:
        message.mutable_notice()->set_text("waits");
        break;
      case kKinds - 1:
        message.mutable_goodbye()->set_reason("later");
        message.mutable_goodbye()->set_retry(true);
        break;
      case 7:
        *message.mutable_survey()->mutable_config() = config_;
        break;
      case 8:
        message.mutable_reports_taken()->set_round(round_);
        break;
      default: {
        v1::Membership& members = *message.mutable_membership();
        members.set_epoch(static_cast<int64_t>(rng_.Below(4)));
        for (const char* const name : {kName, "bob"}) {
          v1::Membership::Member& member = *members.add_member();
          member.set_index(members.member_size() - 1);
          member.set_name(name);
          member.set_address("127.0.0.1:1");
        }
      }
    }
    return message;
  }

  // Steps without end are no lie that a test can wait for.
  static void LimitWork(v1::RunConfig* config) {
    v1::LocalAlgorithm& local = *config->mutable_local();
    if (local.has_sgd() && !(local.sgd().epochs() < 100)) {
      local.mutable_sgd()->set_steps(3);
    }
    if (local.sgd().steps() > 100) local.mutable_sgd()->set_steps(100);
    if (local.gd().steps() > 100) local.mutable_gd()->set_steps(100);
  }

  void Lie() {
    v1::ServerMessage message = Honest();
    if (rng_.Below(3) == 0) Garble(rng_, &message);
    if (message.has_registered()) {
      LimitWork(message.mutable_registered()->mutable_config());
    }
    transport_.session->listener->OnMessage(std::move(message));
  }

  void MoveNumbers() {
    if (!transport_.bulk) return;
    absl::Status status;
    if (rng_.Below(3) == 0) status = absl::UnavailableError("broken");
    if (ChunkSink* const sink = transport_.bulk->sink) {
      const std::string data(4 * rng_.Below(20), '\0');
      const ChunkHeader header = {0, rng_.Below(2) * 8, Checksum(data)};
      status = sink->Write(header, {data});
      if (status.ok()) status = sink->Finish().status();
    } else {
      while (transport_.bulk->source->Next()) {
      }
    }
    std::move(transport_.bulk->done)(status);
  }

  const TempFolder folder_;
  const std::string data_ = folder_.path() + "/mine.csv";
  const v1::RunConfig config_;
  ParameterSpec spec_;
  Rng rng_{static_cast<uint64_t>(GTEST_FLAG_GET(random_seed)), "lies"};
  const SessionListener* heard_ = nullptr;
  int next_ = 0;
  uint64_t term_ = 1;
  int64_t round_ = 0;
  size_t lines_ = 0, longest_ = 0;
  std::optional<absl::Status> done_;

  VirtualClock clock_;
  ManualExecutor control_, work_;
  FakeTransport transport_;
  IdlePeer peer_;
  std::unique_ptr<SessionDriver> session_;
};

TEST_P(LyingCoordinatorTest, CostsItsClientNothingButTheRun) {
  Start();
  int joined = 0, answered = 0;
  for (int i = 0; i < 100'000; ++i) {
    if (done_) {
      session_.reset();
      Start();
    }
    if (transport_.session) Lie();
    control_.RunAll();
    if (rng_.Below(2) == 0) work_.RunOne();
    if (rng_.Below(2) == 0) MoveNumbers();
    control_.RunAll();
    clock_.Advance(absl::Milliseconds(rng_.Below(100)));
    control_.RunAll();
    for (const v1::ClientMessage& sent : transport_.sent) {
      joined += sent.has_heartbeat();
      answered += sent.has_update_ready() || sent.has_task_failed();
      EXPECT_LT(sent.ByteSizeLong(), 100'000u);
    }
    transport_.sent.clear();
  }
  if (!done_) session_->Stop("the test is over");
  while (!done_) {
    control_.RunAll();
    work_.RunAll();
    peer_.Stop("");
    clock_.Advance(absl::Milliseconds(100));
  }
  // It got somewhere: its lies were not all refused at the door.
  EXPECT_GT(joined, 300);
  EXPECT_GT(answered, GetParam() == kRun ? 500 : -1);
  EXPECT_LT(longest_, 5000u);
  for (const auto& entry :
       std::filesystem::recursive_directory_iterator(folder_.path())) {
    const std::string path = entry.path().string();
    EXPECT_TRUE(path == data_ ||
                absl::StartsWith(path, folder_.path() + "/state"))
        << path;
  }
}

INSTANTIATE_TEST_SUITE_P(Runs, LyingCoordinatorTest,
                         testing::Values(kRun, kGossipRun));

}  // namespace
}  // namespace parley
