// gossip.outer against dense matrices, and with a peer that joins.
#include <gtest/gtest.h>

#include <map>
#include <vector>

#include "tests/support/status_matchers.h"
#include "tests/unit/gossip/fault_bench.h"
#include "tests/unit/gossip/matrix_bench.h"

namespace parley::outer_step_test {
namespace {

constexpr OuterStepOptions kNoLoCo = {.step_size = 0.7, .momentum = 0.5};
constexpr OuterStepOptions kDiLoCo = {
    .step_size = 0.7, .momentum = 0.9, .nesterov = true};

TEST(OuterStep, FollowsItsFormula) {
  for (const OuterStepOptions& outer : {kNoLoCo, kDiLoCo}) {
    for (const char* topology : {"random_matching", "ring"}) {
      SCOPED_TRACE(topology);
      Matrix m(11, 5);
      Compare({.topology = {.kind = topology},
               .algorithm = {.outer = outer},
               .peers = 11,
               .average_every = 7},
              [&](const Matrix& w, Matrix* x) {
                const Matrix d = w * (*x - 0.1 * Gradients(*x)) - *x;
                m = outer.momentum * m + d;
                *x = *x + outer.step_size *
                              (outer.nesterov ? outer.momentum * m + d : m);
              });
    }
  }
}

TEST(OuterStep, NewcomersToExactAveragesHaveTheSameModelInEveryRound) {
  InlineExecutor pool;
  GossipWorldOptions options =
      BenchOptions(&pool, MakeSchedule(Kind("ring"), 2), 20, kElements,
                   [](int peer, int64_t round, const Vector&) {
                     return RandomVector(round, peer, kElements);
                   });
  options.algorithm = {.kind = "exact_average", .outer = kDiLoCo};
  options.start = [](int) {
    return ParameterVector(DType::kFloat64, kElements);
  };
  options.most_peers = 5;
  options.step_time = [](int peer) {
    return absl::Milliseconds(100 + 7 * peer);
  };
  std::map<int64_t, std::vector<Vector>> models;
  options.on_round = [&](int, const GossipRound& round,
                         const PeerState& state) {
    models[round.round].push_back(ToVector(state.x()));
    EXPECT_NEAR(state.balance().sum, state.added().sum, 1e-10);
  };
  const auto created = GossipWorld::Create(std::move(options));
  ASSERT_OK(created.status());
  GossipWorld& world = **created;
  world.world().RunAt(absl::UnixEpoch() + absl::Milliseconds(450), [&] {
    ASSERT_OK(world.ChangeMembership({0, 1, 2, 3, 4}, 1, 10,
                                     MakeSchedule(Kind("ring"), 5)));
  });
  ASSERT_OK(world.Run());
  EXPECT_EQ(models[9].size(), 2);
  EXPECT_EQ(models[10].size(), 5);
  for (const auto& [round, all] : models)
    EXPECT_LT(Spread(all), 1e-12) << round;
}

}  // namespace
}  // namespace parley::outer_step_test
