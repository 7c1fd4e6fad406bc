// Gossip with a neighbour that says anything. The others do all their rounds,
// with models of finite numbers. Other lies are told by --gtest_random_seed.
#include <gtest/gtest.h>

#include <cmath>
#include <memory>
#include <utility>

#include "tests/support/status_matchers.h"
#include "tests/unit/gossip/fault_bench.h"
#include "tests/unit/limits/nonsense.h"

namespace parley {
namespace {

constexpr int kPeers = 4;
constexpr int kLiar = 2;
constexpr int64_t kRounds = 20;

class Lies final : public PeerFaults {
 public:
  Lies(uint64_t seed, int one_in) : rng_(seed, "lies"), one_in_(one_in) {}
  void Change(int from, int, v1::PeerMessage* message) override {
    if (from != kLiar || rng_.Below(one_in_) != 0) return;
    Garble(rng_, message);
    ++told_;
  }
  int told() const { return told_; }

 private:
  Rng rng_;
  const int one_in_;
  int told_ = 0;
};

class LyingPeerTest : public testing::TestWithParam<const char*> {};

TEST_P(LyingPeerTest, TheOthersGoOn) {
  int told = 0;
  const auto first = static_cast<uint64_t>(GTEST_FLAG_GET(random_seed));
  for (uint64_t seed = 60 * first; seed < 60 * (first + 1); ++seed) {
    SCOPED_TRACE(seed);
    ThreadPool pool(1);
    Lies lies(seed, seed % 3 == 0 ? 2 : 10);
    GossipWorldOptions options = BenchOptions(
        &pool, MakeSchedule(Kind("complete"), kPeers), kRounds, kElements);
    options.algorithm.kind = GetParam();
    options.algorithm.compressor = "top";
    options.faults = &lies;
    options.edge_timeout = absl::Seconds(1);
    options.start_wait = absl::Seconds(5);
    options.step_time = [](int) { return absl::Milliseconds(100); };
    options.limit = absl::Hours(1);
    options.on_round = [](int peer, const GossipRound& round,
                          const PeerState& state) {
      if (peer == kLiar) return;
      EXPECT_TRUE(std::isfinite(round.neighbour_distance));
      EXPECT_TRUE(state.Model().AllFinite());
    };
    ASSERT_OK_AND_ASSIGN(const auto world,
                         GossipWorld::Create(std::move(options)));
    const absl::Status status = world->Run();
    EXPECT_FALSE(absl::IsDeadlineExceeded(status)) << status;
    EXPECT_FALSE(absl::IsInternal(status)) << status;
    told += lies.told();
  }
  EXPECT_GT(told, 500);
}

INSTANTIATE_TEST_SUITE_P(Algorithms, LyingPeerTest,
                         testing::Values("d_sgd", "push_sum", "choco",
                                         "ad_psgd"));

}  // namespace
}  // namespace parley
