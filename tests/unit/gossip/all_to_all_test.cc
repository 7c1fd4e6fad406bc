// The two plans of an exact average: which one a run chooses, how many delays
// each takes, and that both give the same bits.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/topology/cost_model.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/gossip/fault_modes.h"

namespace parley::all_to_all_test {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr absl::Duration kDelay = absl::Milliseconds(20);

// Records the traffic, and breaks links where `breaks` says so.
class Traffic final : public PeerFaults {
 public:
  bool BreaksAt(int from, int to, const v1::PeerMessage& message) override {
    linked.emplace(std::min(from, to), std::max(from, to));
    // Peers of 0.1 and 0.2 would take the sender of a `hello` for a neighbour.
    const bool answers =
        !greeted_.emplace(from, to).second || greeted_.contains({to, from});
    EXPECT_TRUE(answers || !message.hello().average_only());
    const v1::PeerStep& step = message.begin().step();
    if (step.use() == v1::AVERAGE || step.use() == v1::ALL_TO_ALL) {
      plans[step.round()].insert(step.use());
    }
    return breaks && breaks(from, to, message);
  }

  std::function<bool(int, int, const v1::PeerMessage&)> breaks;
  std::set<std::pair<int, int>> linked;
  std::map<int64_t, std::set<v1::PeerUse>> plans;  // of payloads, by round

 private:
  std::set<std::pair<int, int>> greeted_;
};

struct Outcome {
  std::vector<uint64_t> hashes;    // of the final models, by peer
  std::vector<v1::PeerUse> plans;  // of the averages, in order
  size_t links = 0;
  std::vector<std::string> notes;  // peer 0's log lines about the plan
  std::vector<std::string> warnings;
  std::map<int64_t, absl::Duration> elapsed;  // of peer 0's rounds
};

class AllToAllTest : public testing::Test {
 protected:
  Outcome Run(const FaultMode& mode, int peers, int64_t rounds) {
    Traffic traffic;
    traffic.breaks = breaks_;
    GossipWorldOptions options = OptionsOf(
        mode, &pool_, peers, rounds, &traffic,
        [](int peer, int64_t round, const Vector& at) {
          return RandomVector(round, peer, static_cast<int64_t>(at.size()));
        });
    options.start = [this, &mode](int peer) {
      return ToParameters(RandomVector(7, peer, elements_), mode.dtype);
    };
    options.final_average = true;
    options.epoch_wait = absl::Minutes(1);
    options.training_wait = training_wait_;
    options.ring_only = ring_only_;
    options.latency = [](int, int) { return kDelay; };
    options.step_time = [this](int) { return step_time_; };
    Outcome outcome;
    options.log = [&](int peer, LogLevel level, absl::string_view text) {
      if (level != LogLevel::kInfo) outcome.warnings.emplace_back(text);
      if (peer == 0 && level == LogLevel::kInfo)
        outcome.notes.emplace_back(text);
    };
    options.on_round = [&](int peer, const GossipRound& round,
                           const PeerState&) {
      if (peer == 0) outcome.elapsed[round.round] = round.elapsed;
    };
    const std::unique_ptr<GossipWorld> world =
        *GossipWorld::Create(std::move(options));
    for (const int peer : hidden_) world->network().Listen(peer, nullptr);
    EXPECT_OK(world->Run());
    for (int i = 0; i < peers; ++i) {
      EXPECT_GT(world->node(i).machine().committed_average(), rounds) << i;
      outcome.hashes.push_back(world->node(i).state().Model().Hash());
    }
    EXPECT_THAT(outcome.hashes, Each(outcome.hashes[0]));
    for (const auto& [round, uses] : traffic.plans) {
      EXPECT_EQ(uses.size(), 1) << "round " << round;
      outcome.plans.push_back(*uses.begin());
    }
    outcome.links = traffic.linked.size();
    return outcome;
  }
  Outcome RunByRing(const FaultMode& mode, int peers, int64_t rounds) {
    auto before = std::exchange(ring_only_, [](int) { return true; });
    Outcome outcome = Run(mode, peers, rounds);
    ring_only_ = std::move(before);
    EXPECT_THAT(outcome.plans, Each(v1::AVERAGE));
    return outcome;
  }

  const FaultMode exact_ = {"exact", "ring", {.kind = "exact_average"}};
  InlineExecutor pool_;
  int64_t elements_ = 11;
  absl::Duration step_time_, training_wait_;
  std::function<bool(int)> ring_only_;
  std::vector<int> hidden_;
  std::function<bool(int, int, const v1::PeerMessage&)> breaks_;
};

TEST_F(AllToAllTest, GivesTheBitsOfTheRing) {
  std::vector<FaultMode> modes = {exact_};
  for (FaultMode mode : AllModes()) {
    if (TraitsOf(mode.algorithm).pairs) continue;  // depends on timing
    if (!TraitsOf(mode.algorithm).edge_states) mode.average_every = 2;
    modes.push_back(mode);
  }
  for (FaultMode& mode : modes) {
    for (const int peers : {2, 3, 7}) {
      SCOPED_TRACE(absl::StrCat(mode.name, " with ", peers, " peers"));
      mode.dtype = peers == 3 ? DType::kFloat64 : DType::kFloat32;
      const Outcome outcome = Run(mode, peers, 5);
      EXPECT_THAT(outcome.plans, Each(v1::ALL_TO_ALL));
      EXPECT_THAT(outcome.warnings, IsEmpty());
      EXPECT_EQ(outcome.hashes, RunByRing(mode, peers, 5).hashes);
    }
  }
}

TEST_F(AllToAllTest, SegmentsMayBeEmptyOrSpanSeveralChunksAndPieces) {
  ASSERT_EQ(AllToAllPieces(8 * 200'003, 5), 2);
  for (const int64_t elements : {1, 4, 100'003, 200'003}) {
    elements_ = elements;
    const Outcome outcome = Run(exact_, 5, 1);
    EXPECT_THAT(outcome.plans, ElementsAre(v1::ALL_TO_ALL, v1::ALL_TO_ALL));
    EXPECT_EQ(outcome.hashes, RunByRing(exact_, 5, 1).hashes) << elements;
  }
}

TEST_F(AllToAllTest, TakesThreeDelaysAfterTraining) {
  step_time_ = absl::Seconds(1);
  for (const int peers : {4, 12}) {
    const Outcome outcome = Run(exact_, peers, 3);
    EXPECT_EQ((outcome.elapsed.at(3) - step_time_) / kDelay, 3);
    EXPECT_THAT(outcome.notes, ElementsAre(HasSubstr("are all-to-all")));
    EXPECT_GT(RunByRing(exact_, peers, 3).elapsed.at(3),
              step_time_ + 4 * (peers - 1) * kDelay);
  }
}

TEST_F(AllToAllTest, FollowsAsynchronousPairs) {
  const FaultMode pairs = {"pairs", "ring", {.kind = "ad_psgd"}};
  const Outcome outcome = Run(pairs, 8, 4);
  EXPECT_THAT(outcome.plans, ElementsAre(v1::ALL_TO_ALL));
  EXPECT_LT(outcome.elapsed.at(5), RunByRing(pairs, 8, 4).elapsed.at(5));
}

TEST_F(AllToAllTest, OneRingOnlyPeerMakesAllUseTheRing) {
  const std::vector<uint64_t> expected = Run(exact_, 5, 3).hashes;
  for (int old = 0; old < 5; ++old) {
    ring_only_ = [old](int peer) { return peer == old; };
    const Outcome outcome = Run(exact_, 5, 3);
    EXPECT_THAT(outcome.plans, Each(v1::AVERAGE));
    EXPECT_THAT(outcome.warnings, IsEmpty());
    EXPECT_THAT(outcome.notes,
                ElementsAre(HasSubstr(absl::StrCat("peer-", old))));
    EXPECT_EQ(outcome.hashes, expected);
  }
}

// Peer 0 has all its links and proposes the plan, which the other two decline.
TEST_F(AllToAllTest, TwoPeersWithoutALinkMakeAllUseTheRing) {
  const std::vector<uint64_t> expected = Run(exact_, 5, 3).hashes;
  hidden_ = {1, 3};
  const Outcome outcome = Run(exact_, 5, 3);
  EXPECT_THAT(outcome.plans, Each(v1::AVERAGE));
  EXPECT_THAT(outcome.warnings, IsEmpty());
  ASSERT_THAT(outcome.notes, testing::Not(IsEmpty()));
  EXPECT_THAT(outcome.notes.back(), HasSubstr("has no link to"));
  EXPECT_LE(outcome.elapsed.at(3),
            RunByRing(exact_, 5, 3).elapsed.at(3) + 2 * kDelay);
  EXPECT_EQ(outcome.hashes, expected);
}

TEST_F(AllToAllTest, ManyPeersUseTheRingAndOpenNoFurtherLinks) {
  const FaultMode ring = {"ring", "ring", {}};
  constexpr int kMax = kMaxAllToAllPeers;
  const Outcome most = Run(ring, kMax, 1);
  EXPECT_THAT(most.plans, ElementsAre(v1::ALL_TO_ALL));
  EXPECT_EQ(most.links, kMax * (kMax - 1) / 2);
  const Outcome more = Run(ring, kMax + 1, 1);
  EXPECT_THAT(more.plans, ElementsAre(v1::AVERAGE));
  EXPECT_EQ(more.links, kMax + 1);
  EXPECT_THAT(more.notes, ElementsAre(HasSubstr("more than 32 peers")));
}

TEST_F(AllToAllTest, ALinkThatBreaksDuringTrainingCostsNoAverage) {
  step_time_ = absl::Seconds(5);
  const std::vector<uint64_t> expected = Run(exact_, 5, 3).hashes;
  bool broken = false;
  breaks_ = [&](int from, int to, const v1::PeerMessage& message) {
    return from == 1 && to == 3 && message.ready().step().round() == 2 &&
           !std::exchange(broken, true);
  };
  const Outcome outcome = Run(exact_, 5, 3);
  EXPECT_TRUE(broken);
  EXPECT_THAT(outcome.plans, Each(v1::ALL_TO_ALL));
  EXPECT_THAT(outcome.warnings, IsEmpty());
  EXPECT_EQ(outcome.hashes, expected);
}

TEST_F(AllToAllTest, ASpareLinkThatStaysBrokenIsNotTakenForASlowPeer) {
  training_wait_ = absl::Hours(24);
  bool broken = false;
  breaks_ = [&](int from, int to, const v1::PeerMessage& message) {
    if (from * to != 3) return false;  // Only the link between 1 and 3 breaks.
    return broken |= message.ready().step().round() == 2;
  };
  EXPECT_LT(Run(exact_, 5, 3).elapsed.at(2), absl::Minutes(5));
}

TEST_F(AllToAllTest, TheRingTakesOverIfALinkCannotCarryPayloads) {
  const FaultMode ring = {"ring", "ring", {}};
  const std::vector<uint64_t> expected = Run(ring, 5, 2).hashes;
  breaks_ = [](int from, int to, const v1::PeerMessage& message) {
    return from == 1 && to == 3 && message.has_begin();
  };
  const Outcome outcome = Run(ring, 5, 2);
  EXPECT_THAT(outcome.plans, ElementsAre(v1::ALL_TO_ALL, v1::AVERAGE));
  EXPECT_THAT(outcome.notes.back(), HasSubstr("the previous average failed"));
  EXPECT_EQ(outcome.hashes, expected);
}

// Every peer has voted, so each is in doubt, but none learns of all votes.
TEST_F(AllToAllTest, IfNoPeerGetsAllVotesTheAverageIsRepeated) {
  const FaultMode ring = {"ring", "ring", {}};
  const std::vector<uint64_t> expected = Run(ring, 4, 2).hashes;
  breaks_ = [](int from, int to, const v1::PeerMessage& message) {
    return (from + 2) % 4 == to &&
           message.received().step().use() == v1::ALL_TO_ALL;
  };
  const Outcome outcome = Run(ring, 4, 2);
  EXPECT_THAT(outcome.plans, ElementsAre(v1::ALL_TO_ALL, v1::AVERAGE));
  EXPECT_EQ(outcome.hashes, expected);
}

TEST_F(AllToAllTest, ALinkMayBreakAtAnyStepOfTheFinalAverage) {
  const FaultMode ring = {"ring", "ring", {}};
  ASSERT_EQ(AllToAllPieces(8 * 100'001, 3), 2);
  for (const int peers : {5, 3}) {
    elements_ = peers == 3 ? 100'001 : 11;
    breaks_ = nullptr;
    const std::vector<uint64_t> expected = Run(ring, peers, 0).hashes;
    int repeated = 0;
    for (int step = 1, seen = 1; seen >= step - 1 && !HasFailure(); ++step) {
      SCOPED_TRACE(absl::StrCat(peers, " peers, step ", step));
      seen = 0;
      breaks_ = [&](int, int, const v1::PeerMessage&) {
        return ++seen == step;
      };
      const Outcome outcome = Run(ring, peers, 0);
      EXPECT_EQ(outcome.hashes, expected);
      repeated += outcome.plans.size() > 1 ? 1 : 0;
    }
    EXPECT_GT(repeated, 15);
  }
}

}  // namespace
}  // namespace parley::all_to_all_test
