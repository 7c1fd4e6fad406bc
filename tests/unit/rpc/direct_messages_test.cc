// Sessions whose messages move to a direct connection.
#include "common/rpc/direct/direct_messages.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <future>

#include "absl/strings/str_cat.h"
#include "client/rpc/coordinator_client.h"
#include "common/wire/protocol.h"
#include "server/rpc/server.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/rpc/fake_coordinator.h"

namespace parley::direct_messages_test {
namespace {

using Session = FakeCoordinator::Session;

class DirectMessagesTest : public testing::Test {
 protected:
  void Open(const DialOptions& options = {}) {
    server_ = RpcServer::Start({}, &coordinator_, &coordinator_).value();
    client_.emplace(options);
    session_ = client_->OpenSession(absl::StrCat("127.0.0.1:", server_->port()),
                                    &listener_);
    sink_ = coordinator_.Await(1, [](auto&) { return true; }).sink;
  }

  // Returns the client's direct socket once it has carried messages, or -1.
  // gRPC's sockets have no limit on unsent bytes.
  int DirectSocket() const {
    for (int fd = 0; fd < 1024; ++fd) {
      sockaddr_in peer = {};
      socklen_t size = sizeof peer;
      int limit = 0;
      if (getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) == 0 &&
          ntohs(peer.sin_port) == server_->port() &&
          getsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &limit,
                     &(size = sizeof limit)) == 0 &&
          limit > 0) {
        tcp_info info = {};
        getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(size = sizeof info));
        if (info.tcpi_rcv_mss > kTaskBytes) return fd;
      }
    }
    return -1;
  }

  void SendTask(size_t bytes = kTaskBytes) {
    v1::ServerMessage message;
    message.set_term(++tasks_);
    message.mutable_task()->mutable_question()->resize(bytes);
    sink_->Send(message);
  }

  // Sends a burst of messages each way, and checks the order of all so far.
  void Exchange() {
    for (int i = 0; i < 20; ++i) {
      SendTask();
      v1::ClientMessage message;
      message.set_term(++answers_);
      session_->Send(message);
    }
    uint64_t number = 0;
    for (const auto& message : listener_.AwaitMessages(tasks_)) {
      ASSERT_EQ(message.term(), ++number);
    }
    ASSERT_EQ(std::exchange(number, 0), tasks_);
    const Session session = coordinator_.Await(
        1, [this](const Session& s) { return s.messages.size() >= answers_; });
    for (const auto& message : session.messages) {
      ASSERT_EQ(message.term(), ++number);
    }
  }

  void OpenDirect() {
    Open();
    while (DirectSocket() < 0 && !HasFailure()) Exchange();
  }

  static constexpr size_t kTaskBytes = 1000;

  FakeCoordinator coordinator_;
  std::unique_ptr<RpcServer> server_;
  std::optional<CoordinatorClient> client_;
  RecordingListener listener_;
  std::unique_ptr<ClientSession> session_;
  std::shared_ptr<SessionSink> sink_;
  uint64_t tasks_ = 0;
  uint64_t answers_ = 0;
};

TEST_F(DirectMessagesTest, KeepsTheOrderOnTheWayThereAndBack) {
  OpenDirect();
  SendTask(kInlineBytes);
  Exchange();
  SendTask(kInlineBytes);
  SendTask(kMaxMessageBytes);  // No frame can hold it.
  Exchange();  // This burst waits behind it, and must not end the session.
}

TEST_F(DirectMessagesTest, DeliversEverythingBeforeTheGoodbye) {
  OpenDirect();
  for (int i = 0; i < 6; ++i) SendTask(kInlineBytes);
  v1::ServerMessage goodbye;
  goodbye.mutable_goodbye();
  sink_->Send(goodbye);
  sink_->Close(absl::AbortedError("enough"));
  EXPECT_THAT(listener_.AwaitClosed(),
              StatusIs(absl::StatusCode::kAborted, "enough"));
  EXPECT_EQ(listener_.AwaitMessages(1).size(), tasks_ + 1);
  EXPECT_TRUE(listener_.AwaitMessages(1).back().has_goodbye());
}

TEST_F(DirectMessagesTest, ABrokenConnectionEndsTheSessionOnBothSides) {
  OpenDirect();
  shutdown(DirectSocket(), SHUT_RDWR);
  EXPECT_FALSE(listener_.AwaitClosed().ok());
  coordinator_.Await(1, [](const Session& s) { return s.closed.has_value(); });
}

TEST_F(DirectMessagesTest, RefusesAnOversizedAnswer) {
  OpenDirect();
  v1::ClientMessage message;
  message.mutable_run()->resize(kMaxControlBytes, 'x');
  session_->Send(message);
  EXPECT_THAT(listener_.AwaitClosed(),
              StatusIs(absl::StatusCode::kInvalidArgument, "more than"));
}

TEST_F(DirectMessagesTest, EndsWithTheServer) {
  OpenDirect();
  server_->Shutdown(absl::ZeroDuration());
  EXPECT_FALSE(listener_.AwaitClosed().ok());
}

TEST_F(DirectMessagesTest, StaysOnGrpcIfDirectConnectionsAreOff) {
  Open({.direct = false});
  for (int i = 0; i < 10; ++i) Exchange();
  EXPECT_EQ(DirectSocket(), -1);
}

TEST(DirectMessages, SendsSignsOfLifeAndGivesUpOnSilence) {
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  std::promise<void> lost;
  LiveCalls calls;
  const auto messages = DirectMessages::Create(&calls, absl::Milliseconds(1));
  messages->Accept(ends[0], {});
  messages->Read(
      nullptr, [](auto&, auto) { return true; }, [&lost] { lost.set_value(); });
  lost.get_future().wait();
  char bytes[100];
  EXPECT_EQ(read(ends[1], bytes, sizeof bytes), 4 * 4);  // Four HELLO frames.
  close(ends[1]);
}

}  // namespace
}  // namespace parley::direct_messages_test
