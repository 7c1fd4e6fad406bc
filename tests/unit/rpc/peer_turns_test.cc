#include "client/rpc/peer_turns.h"

#include <gtest/gtest.h>

#include <string>

#include "tests/support/virtual_clock.h"

namespace parley::peer_turns_test {
namespace {

class PeerTurnsTest : public testing::Test {
 protected:
  uint64_t Request(char name, int wait_ms = 120) {
    return turns_.Request(
        {.wait = absl::Milliseconds(wait_ms), .turn = absl::Milliseconds(20)},
        [this, name] { started_ += name; });
  }
  const std::string& StartedAfter(int ms) {
    clock_.Advance(absl::Milliseconds(ms));
    return started_;
  }

  VirtualClock clock_;
  PeerTurns turns_{&clock_};
  std::string started_;
};

TEST_F(PeerTurnsTest, GrantsOneTurnAtATimeInOrder) {
  const uint64_t a = Request('a');
  const uint64_t b = Request('b');
  Request('c');
  EXPECT_EQ(started_, "a");
  turns_.End(a);
  EXPECT_EQ(started_, "ab");
  turns_.End(b);
  EXPECT_EQ(started_, "abc");
}

TEST_F(PeerTurnsTest, StalledTurnExpires) {
  const uint64_t a = Request('a');
  Request('b');
  Request('c');
  EXPECT_EQ(StartedAfter(19), "a");
  EXPECT_EQ(StartedAfter(1), "ab");
  turns_.End(a);
  EXPECT_EQ(StartedAfter(19), "ab");
  EXPECT_EQ(StartedAfter(1), "abc");
}

TEST_F(PeerTurnsTest, RequestStartsWhenItsWaitExpires) {
  Request('a');
  Request('b', 10);
  EXPECT_EQ(StartedAfter(9), "a");
  EXPECT_EQ(StartedAfter(1), "ab");
}

TEST_F(PeerTurnsTest, EndingAWaitingRequestKeepsTheCurrentTurn) {
  Request('a');
  const uint64_t b = Request('b');
  Request('c');
  turns_.End(b);
  EXPECT_EQ(started_, "ab");
  EXPECT_EQ(StartedAfter(1000), "abc");
}

}  // namespace
}  // namespace parley::peer_turns_test
