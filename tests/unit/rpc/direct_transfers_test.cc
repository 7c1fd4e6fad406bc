// Direct connections between a client and a coordinator, with and without TLS.
#include <atomic>
#include <thread>

#include "parley/v1/coordinator.grpc.pb.h"
#include "tests/unit/rpc/bulk_fixture.h"
#include "tests/unit/rpc/direct_by_hand.h"
#include "tests/unit/rpc/peer_fixture.h"
#include "tests/unit/rpc/test_certificates.h"

namespace parley {
namespace {

using absl::StatusCode;

constexpr uint64_t kEndless = uint64_t{1} << 50;
constexpr uint64_t kSomeBytes = 3'000'001;

class DirectTest : public testing::TestWithParam<bool> {
 protected:
  // A session by the generated stub, and the ticket that it has got.
  struct Call {
    grpc::ClientContext context;
    std::unique_ptr<
        grpc::ClientReaderWriter<v1::ClientMessage, v1::ServerMessage>>
        stream;
    std::optional<DirectTicket> ticket;
    ~Call() { context.TryCancel(); }
  };

  DirectTest() {
    if (GetParam()) {
      static TestCertificates certificates;
      static const TlsFiles files = certificates.Make("site", true);
      options_.security.tls = files;
      options_.security.tls.ca = certificates.authority();
      dial_.security = options_.security;
    }
    options_.max_connections = 100;  // leaves room with `ulimit -n 1024`
    coordinator_.echo = true;
    // The offset stands for how many bytes are wanted.
    coordinator_.make_source = [](const v1::DownloadRequest& request)
        -> absl::StatusOr<std::unique_ptr<ChunkSource>> {
      if (request.offset() == 0) return absl::NotFoundError("no such task");
      return std::make_unique<NoiseSource>(request.offset());
    };
    coordinator_.make_sink = [this](const v1::TransferHeader&) {
      return std::make_unique<CheckingSink>(expected_);
    };
  }
  ~DirectTest() override {
    server_.reset();
    service_.reset();
    EXPECT_EQ(payload_ends, 0);
  }

  // Without `admits`, as behind a proxy that passes on nothing but gRPC.
  void Serve(bool admits = true, bool keys = GetParam()) {
    tickets_.emplace(options_.direct, keys);
    service_.emplace(&coordinator_, Access::Unrestricted(), &*tickets_,
                     /*sites=*/nullptr, /*pulses=*/false);
    server_ = *GrpcServer::Start(options_, {&*service_},
                                 admits ? &*tickets_ : nullptr);
    address_ = server_->port() == 0
                   ? options_.address
                   : absl::StrCat("127.0.0.1:", server_->port());
    client_.emplace(dial_);
    session_ = client_->OpenSession(address_, &listener_);
    session_->Send({});
    ASSERT_EQ(listener_.AwaitMessages(1).size(), 1);
  }

  std::unique_ptr<Call> CallByHand() {
    auto call = std::make_unique<Call>();
    const TicketRequest request(&call->context, address_, dial_);
    call->stream = v1::Coordinator::NewStub(*parley::Dial(address_, dial_))
                       ->Session(&call->context);
    v1::ServerMessage echo;
    EXPECT_TRUE(call->stream->Write({}) && call->stream->Read(&echo));
    call->ticket = request.Answer();
    return call;
  }

  static v1::DownloadRequest RequestFor(uint64_t bytes) {
    v1::DownloadRequest request;
    request.set_offset(bytes);
    return request;
  }
  absl::Status Download(uint64_t bytes) {
    CheckingSink sink(bytes);
    DoneStatus done;
    const auto transfer =
        client_->Download(RequestFor(bytes), &sink, done.callback());
    return done.Await();
  }
  absl::Status Upload(NoiseSource source) {
    DoneStatus done;
    const auto transfer = client_->Upload({}, &source, done.callback());
    return done.Await();
  }
  // Of an upload, which succeeds either way.
  bool GoesDirectly() {
    expected_ = kSomeBytes;
    cut_chunks = 0;
    EXPECT_OK(Upload(NoiseSource(kSomeBytes)));
    return cut_chunks == 0;
  }
  // The coordinator holds its answer back.
  void CancelAnUploadThatIsSent() {
    std::atomic<bool> sent = false;
    NoiseSource empty(0);
    HookedSource source(&empty, [&sent] { sent = true; });
    expected_ = 0;
    coordinator_.hold_answers = true;
    const auto transfer = client_->Upload({}, &source, [](absl::Status) {});
    coordinator_.AwaitHeld();
    coordinator_.hold_answers = false;
    while (!sent) std::this_thread::yield();
  }
  static void AwaitPayloadEnds(int count) {
    while (payload_ends != count) std::this_thread::yield();
  }

  GrpcServer::Options options_;
  DialOptions dial_;
  std::atomic<uint64_t> expected_ = kEndless;  // bytes of an upload
  FakeCoordinator coordinator_;
  std::optional<IssuedTickets> tickets_;
  std::optional<CoordinatorService> service_;
  std::unique_ptr<GrpcServer> server_;
  std::string address_;
  RecordingListener listener_;
  std::optional<CoordinatorClient> client_;
  std::unique_ptr<ClientSession> session_;
};
INSTANTIATE_TEST_SUITE_P(Tls, DirectTest, testing::Bool());

TEST_P(DirectTest, TransfersOfAnyLengthFollowOneAnother) {
  Serve();
  cut_chunks = 0;
  // The last is more than TLS encrypts with one key.
  for (const uint64_t bytes : {1, 65'536, 1 << 20, 3'000'001, 260 << 20}) {
    EXPECT_OK(Download(bytes));
    expected_ = bytes;
    EXPECT_OK(Upload(NoiseSource(bytes, /*stable=*/bytes % 2 == 0)));
  }
  EXPECT_EQ(cut_chunks, 0);
  EXPECT_THAT(Download(0), StatusIs(StatusCode::kNotFound, "no such task"));
  expected_ = 0;
  EXPECT_OK(Upload(NoiseSource(0)));
  EXPECT_TRUE(GoesDirectly());
}

TEST_P(DirectTest, ByAUnixSocket) {
  options_.address =
      absl::StrCat("unix:", testing::TempDir(), "direct-", getpid());
  Serve();
  EXPECT_TRUE(GoesDirectly());
}

TEST_P(DirectTest, AClientThatDoesNotAskSeesNoTicket) {
  dial_.direct = false;
  Serve();
  EXPECT_FALSE(GoesDirectly());
  EXPECT_EQ(CallByHand()->context.GetServerInitialMetadata().count(
                "parley-direct-bin"),
            0);
}

TEST_P(DirectTest, AServerNeedNotOfferIt) {
  options_.direct = false;
  Serve();
  EXPECT_FALSE(GoesDirectly());
}

TEST_P(DirectTest, WhereItCannotBeOpenedTransfersGoByGrpc) {
  Serve(/*admits=*/false);
  EXPECT_OK(Download(kSomeBytes));
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(GoesDirectly());
}

TEST_P(DirectTest, WorksIfTheFileLimitIsBelowTheConnectionLimit) {
  options_.max_connections = 1 << 30;
  Serve();
  EXPECT_TRUE(GoesDirectly());
}

// As behind a proxy that terminates TLS.
TEST_P(DirectTest, AClientWithTlsTakesNoTicketWithoutAKey) {
  Serve(/*admits=*/true, /*keys=*/false);
  EXPECT_EQ(GoesDirectly(), !GetParam());
}

TEST_P(DirectTest, ARefusalIsToldAndTheNextTransferGoesByGrpc) {
  Serve();
  for (const uint64_t at : {0, 5 << 20}) {
    const auto damage = [at](ChunkView* chunk) {
      chunk->header.checksum += chunk->header.offset == at;
    };
    EXPECT_THAT(Upload(NoiseSource(kEndless, true, damage)),
                StatusIs(StatusCode::kDataLoss, "checksum"));
    EXPECT_FALSE(GoesDirectly());
    EXPECT_TRUE(GoesDirectly());
  }
}

TEST_P(DirectTest, ACancelledTransferLeavesNothingBehind) {
  Serve();
  for (const bool waits : {false, true}) {  // for its permit
    for (const bool download : {false, true}) {
      NoiseSource source(kEndless);
      CheckingSink sink(kEndless);
      DoneStatus done;
      coordinator_.hold_answers = waits;
      auto transfer = download ? client_->Download(RequestFor(kEndless), &sink,
                                                   done.callback())
                               : client_->Upload({}, &source, done.callback());
      waits ? coordinator_.AwaitHeld() : AwaitPayloadEnds(3);
      transfer.reset();
      EXPECT_THAT(done.Await(), StatusIs(StatusCode::kCancelled, ""));
      coordinator_.hold_answers = false;
      coordinator_.ReleaseAnswers();
      AwaitPayloadEnds(2);
      EXPECT_FALSE(GoesDirectly());
    }
  }
}

TEST_P(DirectTest, AVerdictThatOvertakesTheEndCostsNoConnection) {
  Serve();
  CancelAnUploadThatIsSent();
  coordinator_.ReleaseAnswers();
  EXPECT_TRUE(GoesDirectly());
  if (GetParam()) return;  // the rest takes seconds
  // But an end that never comes does.
  CancelAnUploadThatIsSent();
  EXPECT_THAT(Download(1),
              StatusIs(StatusCode::kUnavailable, "did not acknowledge"));
  EXPECT_OK(Download(1));
}

TEST_P(DirectTest, ATransferEndsWithItsServer) {
  Serve();
  NoiseSource source(kEndless);
  DoneStatus done;
  const auto transfer = client_->Upload({}, &source, done.callback());
  AwaitPayloadEnds(2);
  server_.reset();
  EXPECT_THAT(done.Await(), StatusIs(StatusCode::kUnavailable, "was lost"));
}

TEST_P(DirectTest, WhatStallsIsBrokenOff) {
  Serve();
  const auto call = CallByHand();
  DirectByHand down(*call->ticket);
  ASSERT_TRUE(down.Opens());
  DirectByHand up(*call->ticket);
  ASSERT_TRUE(up.Opens());
  down.Write(ShortFrame(FrameKind::kDownload,
                        RequestFor(kEndless).SerializeAsString()));
  up.Write(ShortFrame(FrameKind::kUpload, ""));
  up.Write("\x04\x01\x01\x01 a chunk that never ends");
  AwaitPayloadEnds(2);
  coordinator_.BreakTransfersOff(absl::DeadlineExceededError("silent"));
  EXPECT_THAT(up.Read()->status(),
              StatusIs(StatusCode::kDeadlineExceeded, "silent"));
  AwaitPayloadEnds(0);
}

TEST_P(DirectTest, OnlyTheTicketOpensItAndOnlyWhileItsCallLasts) {
  Serve();
  auto call = CallByHand();
  const DirectTicket ticket = *call->ticket;
  DirectByHand open(ticket);
  ASSERT_TRUE(open.Opens());
  for (int i = 0; i < 4; ++i) {
    DirectTicket wrong = ticket;
    (GetParam() && i > 0 ? wrong.key : wrong.id)[i] ^= 1;
    EXPECT_FALSE(DirectByHand(wrong).Opens());
  }
  open.Write(ShortFrame(FrameKind::kDownload, ""));
  EXPECT_OK(open.Read());
  call.reset();
  EXPECT_FALSE(open.Read().ok());
  EXPECT_FALSE(DirectByHand(ticket).Opens());
}

TEST_P(DirectTest, ATicketHasTwoConnectionsAtMost) {
  Serve();
  const auto call = CallByHand();
  std::optional<DirectByHand> connections[3];
  for (auto& next : connections)
    ASSERT_TRUE(next.emplace(*call->ticket).Opens());
  EXPECT_FALSE(connections[0]->Read().ok());
}

TEST_P(DirectTest, AFrameOutOfPlaceClosesItBeforeItsBody) {
  using std::string_literals::operator""s;
  Serve();
  const auto call = CallByHand();
  for (const std::string& bytes : {
           "\x04\x10\0\0"s,              // a chunk without a permit
           "\x02\x01\0\x01"s,            // a request of over 64 KiB
           "\x03\0\0\0\x04\x01\0\x41"s,  // a chunk that is too long
           "\x09\0\0\0"s,                // no kind
           "\x05\0\0\0"s,                // the end of nothing
       }) {
    DirectByHand connection(*call->ticket);
    ASSERT_TRUE(connection.Opens());
    connection.Write(bytes);
    EXPECT_FALSE(connection.Read().ok());
  }
}

}  // namespace
}  // namespace parley
