#include "client/gossip/checkpoints/resume_point.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "common/base/random.h"

namespace parley::resume_point_test {
namespace {

struct Peer {
  ResumePoint point;
  std::vector<int64_t> rounds;

  v1::PeerHello Hello() const {
    v1::PeerHello hello;
    hello.set_epoch(point.epoch);
    v1::ResumePoint& stated = *hello.mutable_resume_point();
    stated.set_round(point.round);
    stated.set_oldest(point.joins_after ? *point.joins_after : rounds.front());
    stated.set_newest(point.joins_after ? *point.joins_after : rounds.back());
    return hello;
  }
  // Returns whether it starts again.
  bool Meet(const Peer& other) {
    const auto next = Reconcile(point, rounds, other.Hello());
    if (!next) return false;
    point = *next;
    std::erase_if(rounds, [this](int64_t round) {
      return point.joins_after || round > point.round;
    });
    return true;
  }
};

// Lets neighbours on a path meet in a random order until nothing changes.
void Settle(std::vector<Peer>& peers, uint64_t seed) {
  Rng rng(seed, "meetings");
  for (int quiet = 0, steps = 0; quiet < 200; ++steps) {
    ASSERT_LT(steps, 10000);
    const size_t edge = rng.Below(peers.size() - 1);
    const size_t side = rng.Below(2);
    quiet = peers[edge + side].Meet(peers[edge + 1 - side]) ? 0 : quiet + 1;
  }
}

TEST(ResumePoint, AllAgreeOnNewestCommonRound) {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    std::vector<Peer> peers = {{{1, 30}, {20, 30}},
                               {{0, 0}, {20, 30}},  // It has kept running.
                               {{2, 40}, {20, 40}},
                               {{1, 20}, {10, 20}}};
    Settle(peers, seed);
    for (const Peer& peer : peers) {
      EXPECT_EQ(peer.point.epoch, peers[0].point.epoch) << seed;
      EXPECT_EQ(peer.point.round, 20) << seed;
      EXPECT_FALSE(peer.point.joins_after) << seed;
    }
  }
}

TEST(ResumePoint, StalePeersJoinWithoutTakingOthersBack) {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    std::vector<Peer> peers = {{{7, 10}, {10}},
                               {{0, 0}, {0}},  // It has lost its folder.
                               {{3, 50}, {900, 910}},
                               {{3, 50}, {900}}};
    Settle(peers, seed);
    for (size_t i = 0; i < peers.size(); ++i) {
      EXPECT_EQ(peers[i].point.epoch, 3) << seed;
      EXPECT_EQ(peers[i].point.round, 50) << seed;
      EXPECT_EQ(peers[i].point.joins_after.has_value(), i < 2) << seed;
    }
  }
}

}  // namespace
}  // namespace parley::resume_point_test
