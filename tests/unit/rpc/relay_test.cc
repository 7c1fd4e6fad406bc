#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <deque>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/rpc/peer_service.h"
#include "client/rpc/relay_routes.h"
#include "common/rpc/relay/relay_calls.h"
#include "common/rpc/relay/tunnel.h"
#include "server/rendezvous/run_relay.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

TEST(TunnelTest, DeliversAllBytesDespiteLossRepeatsAndReordering) {
  for (int seed = 0; seed < 20; ++seed) {
    std::mt19937 random(seed);
    std::array<Tunnel, 2> ends;
    std::array<std::string, 2> written, read;
    std::array<std::deque<v1::RelaySegment>, 2> arriving;
    for (int step = 0; step < 6000; ++step) {
      const bool is_faulty = step < 2000;
      const size_t i = random() % 2;
      Tunnel& end = ends[i];
      if (is_faulty && end.CanWrite()) {
        absl::StrAppend(&written[i], step);
        end.Write(absl::StrCat(step));
      }
      if (random() % 20 == 0) end.Probe();
      while (const auto segment = end.Next(/*may_have_data=*/true)) {
        const auto fate = is_faulty ? random() % 40 : 3;
        if (fate == 1 || fate == 2) arriving[1 - i].push_front(*segment);
        if (fate >= 2) arriving[1 - i].push_back(*segment);
      }
      for (const auto& segment : std::exchange(arriving[i], {}))
        ASSERT_OK(end.Receive(segment));
      const absl::string_view some = end.Peek().substr(0, random() % 12);
      absl::StrAppend(&read[i], some);
      end.Consume(some.size());
    }
    EXPECT_GT(written[0].size(), 1000);
    EXPECT_EQ(read[0], written[1]) << seed;
    EXPECT_EQ(read[1], written[0]) << seed;
    EXPECT_TRUE(ends[0].is_delivered() && ends[1].is_delivered()) << seed;
  }
}

TEST(TunnelTest, BothEndsKeepToTheWindow) {
  for (const size_t size : {size_t{1}, Tunnel::kSegmentBytes}) {
    Tunnel sender, receiver;
    v1::RelaySegment last;
    while (sender.CanWrite()) {
      sender.Write(std::string(size, 'x'));
      last = sender.Next(/*may_have_data=*/true).value_or(last);
      ASSERT_OK(receiver.Receive(last));
    }
    last.set_offset(last.offset() + size);
    EXPECT_FALSE(receiver.Receive(last).ok());
  }
}

TEST(RelayFrameTest, RefusesTooManyOrTooLargeSegments) {
  v1::RelayFrame frame;
  frame.add_segments()->set_data(std::string(Tunnel::kSegmentBytes, 'x'));
  EXPECT_OK(ParseRelayFrame(frame.SerializeAsString()));
  frame.mutable_segments(0)->mutable_data()->push_back('x');
  EXPECT_FALSE(ParseRelayFrame(frame.SerializeAsString()).ok());
  frame.Clear();
  for (int i = 0; i < 2000; ++i) frame.add_segments();
  EXPECT_FALSE(ParseRelayFrame(frame.SerializeAsString()).ok());
}

TEST(RelayRoutesTest, StopsWaitingForACoordinatorThatDoesNotRelay) {
  const auto server = PeerServer::Start(
      {.address = "127.0.0.1:0"}, nullptr, PeerStream::kHelloTimeout, {},
      [](const auto&) -> RelayHandler {
        return
            [](const auto&...) { return absl::NotFoundError("no such run"); };
      });
  ASSERT_OK(server);
  RelayRoutes routes(
      {{}, [&] { return absl::StrCat("127.0.0.1:", (*server)->port()); }, {}},
      nullptr);
  while (!absl::IsNotFound(routes.status())) {
    routes.Tick({});
    absl::SleepFor(absl::Milliseconds(10));
  }
  // A call that is just ending has no refusal yet, and restarts the count.
  int ticks = 0;
  absl::Duration before;
  do {
    ASSERT_LT(++ticks, 100'000);
    before = routes.outage();
    absl::SleepFor(absl::Milliseconds(1));
    routes.Tick({"south"});
  } while (routes.outage() > before);
  EXPECT_GT(ticks, 29 * RelayRoutes::kTicksPerSecond);
}

class RunRelayTest : public ::testing::Test {
 protected:
  struct Port final : RelayPort {
    void Send(const v1::RelayFrame& frame, size_t) override { last = frame; }
    size_t backlog() override { return 0; }
    void Close(const absl::Status&) override {}
    absl::Status status() override { return absl::OkStatus(); }
    v1::RelayFrame last;
  };

  static v1::RunConfig Star() {
    v1::RunConfig config;
    config.mutable_gossip()->mutable_topology()->mutable_star();
    return config;
  }

  RunRelayTest() {
    v1::Membership membership;
    for (int i = 0; i < 5; ++i) {
      v1::Membership::Member& member = *membership.add_member();
      member.set_index(i);
      member.set_name(absl::StrCat(i));
      member.set_incarnation(1);
      ports_.push_back(std::make_shared<Port>());
    }
    relay_.Update(membership);
  }

  absl::Status Attach(int peer, uint64_t incarnation = 1, uint64_t run_id = 7) {
    v1::RelayPing ping;
    ping.set_name(absl::StrCat(peer));
    ping.set_incarnation(incarnation);
    ping.set_run_id(run_id);
    ping.set_in_use(peer == 0);
    return relay_.Attach(ping, ports_[peer % 5], absl::UnixEpoch());
  }

  bool Passes(int from, int to) {
    ports_[to]->last.Clear();
    v1::RelaySegment segment;
    segment.set_peer(absl::StrCat(to));
    relay_.Forward(absl::StrCat(from), *ports_[from], segment);
    const auto& arrived = ports_[to]->last.segments();
    return !arrived.empty() && arrived[0].peer() == absl::StrCat(from);
  }

  RunRelay relay_{Star(), 7, absl::InfiniteFuture()};
  std::vector<std::shared_ptr<Port>> ports_;
};

TEST_F(RunRelayTest, ServesOnlyNeighboursInTheRun) {
  EXPECT_FALSE(Attach(5).ok());
  EXPECT_FALSE(Attach(0, 2).ok());
  EXPECT_FALSE(Attach(0, 1, 8).ok());
  for (int i = 0; i < 5; ++i) ASSERT_OK(Attach(i));
  EXPECT_TRUE(Passes(2, 0));
  EXPECT_TRUE(Passes(2, 3));  // For exact averages.
  EXPECT_FALSE(Passes(2, 4));
  EXPECT_THAT(ports_[2]->last.segments(0).closed(),
              testing::HasSubstr("not neighbours"));
  relay_.Close();
  EXPECT_FALSE(Passes(2, 0));
  EXPECT_FALSE(Attach(0).ok());
}

TEST_F(RunRelayTest, SettlesOnceAllPeersAreBack) {
  for (int i = 0; i < 5; ++i) {
    ASSERT_OK(Attach(i));
    EXPECT_TRUE(ports_[i]->last.pong().in_use());
    EXPECT_EQ(ports_[i]->last.pong().settled(), i == 4);
  }
}

}  // namespace
}  // namespace parley
