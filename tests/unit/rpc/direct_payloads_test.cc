// Direct connections between peers.
#include "parley/v1/peer.grpc.pb.h"
#include "tests/unit/rpc/direct_by_hand.h"
#include "tests/unit/rpc/peer_fixture.h"

namespace parley {
namespace {

using absl::StatusCode;

// Exchanges payloads of five chunks, until both go directly but at most so
// often. Returns how often.
size_t ExchangeUntilDirect(const Peer& a, const Peer& b, size_t most) {
  constexpr uint64_t kBytes = 5'000'003;
  v1::PeerMessage begin = Begin(1);
  begin.mutable_begin()->add_bytes(kBytes);
  size_t round = 0;
  do {
    cut_chunks = 0;
    for (const Peer* peer : {&a, &b}) {
      peer->link->ReceivePayload(std::make_shared<CheckingSink>(kBytes));
    }
    for (const Peer* peer : {&a, &b}) {
      peer->link->SendPayload(begin, std::make_shared<NoiseSource>(kBytes));
    }
    EXPECT_OK(a.hears->AwaitPayload(round));
    EXPECT_OK(b.hears->AwaitPayload(round));
  } while (++round < most && cut_chunks > 0);
  return round;
}

TEST_F(PeerTest, LongPayloadsGoDirectlyButNotRightAfterALinkHasEnded) {
  auto [a, b] = Connect();
  const size_t rounds = ExchangeUntilDirect(a, b, 1000);
  EXPECT_LT(rounds, 1000);
  EXPECT_EQ(a.link->chunks(), rounds * 10);
  a.link->SendPayload(Begin(2),
                      std::make_shared<NoiseSource>(int64_t{1} << 50));
  b.link.reset();
  EXPECT_FALSE(a.hears->AwaitClosed().ok());
  const auto [c, d] = Connect();
  EXPECT_EQ(ExchangeUntilDirect(c, d, 10), 10);
}

TEST_F(PeerTest, FewPayloadsMayWaitOnEitherPath) {
  for (const bool direct : {false, true}) {
    const auto [a, b] = Connect();
    if (direct) ExchangeUntilDirect(a, b, 1000);
    for (int i = 0; i < 6; ++i) {
      b.link->SendPayload(Begin(i),
                          std::make_shared<NoiseSource>(int64_t{1} << 50));
    }
    EXPECT_FALSE(b.hears->AwaitClosed().ok());
  }
}

// The peer that dials is played by hand.
class DirectPeerTest : public PeerTest {
 protected:
  void SetUp() override {
    PeerTest::SetUp();
    const TicketRequest request(&context_, address_, DialOptions());
    stream_ = v1::Peer::NewStub(*parley::Dial(address_, DialOptions()))
                  ->Exchange(&context_);
    stream_->Write(Hello("by hand"));
    peer_ = acceptor_.Take();
    peer_.link->Send(Hello("accepted"));
    stream_->WaitForInitialMetadata();
    ticket_ = *request.Answer();
    peer_.link->ReceivePayload(std::make_shared<CheckingSink>(4));
  }
  void TearDown() override {
    context_.TryCancel();
    peer_.link.reset();
    PeerTest::TearDown();
  }
  void BeginDirectly(int64_t round) {
    v1::PeerMessage message = Begin(round);
    message.mutable_begin()->set_direct(true);
    stream_->Write(message);
  }

  grpc::ClientContext context_;
  std::unique_ptr<grpc::ClientReaderWriter<v1::PeerMessage, v1::PeerMessage>>
      stream_;
  Peer peer_;
  DirectTicket ticket_;
};

TEST_F(DirectPeerTest, ABeginWaitsForTheEndThatItHasOvertaken) {
  DirectByHand direct(ticket_);
  ASSERT_TRUE(direct.Opens());
  BeginDirectly(1);
  stream_->Write(Ready(1));
  BeginDirectly(2);
  stream_->Write(Ready(2));
  EXPECT_TRUE(peer_.hears->AwaitMessages(3).back().has_ready());
  direct.Write(ChunkFrame(ChunkOf("four")));
  direct.Write(EndFrame(absl::OkStatus()));
  EXPECT_OK(peer_.hears->AwaitPayload(0));
  const auto messages = peer_.hears->AwaitMessages(6);
  EXPECT_TRUE(messages.at(3).has_end());
  EXPECT_EQ(messages.at(4).begin().step().round(), 2);
  EXPECT_EQ(messages.at(5).ready().step().round(), 2);
}

TEST_F(DirectPeerTest, WhatIsHeldBackIsBounded) {
  DirectByHand direct(ticket_);
  ASSERT_TRUE(direct.Opens());
  BeginDirectly(1);
  BeginDirectly(2);
  for (int i = 0; i < 9; ++i) stream_->Write(Hello(std::string(500'000, 'x')));
  EXPECT_THAT(peer_.hears->AwaitClosed(),
              StatusIs(StatusCode::kResourceExhausted, "too many messages"));
}

TEST_F(DirectPeerTest, TheLinkEndsWithItsDirectConnection) {
  ASSERT_TRUE(DirectByHand(ticket_).Opens());
  EXPECT_THAT(peer_.hears->AwaitClosed(),
              StatusIs(StatusCode::kUnavailable, "model transfers was lost"));
}

TEST_F(DirectPeerTest, APayloadNeedsTheConnectionThatItNames) {
  BeginDirectly(1);
  EXPECT_THAT(
      peer_.hears->AwaitClosed(),
      StatusIs(StatusCode::kInvalidArgument, "connection that is not open"));
}

}  // namespace
}  // namespace parley
