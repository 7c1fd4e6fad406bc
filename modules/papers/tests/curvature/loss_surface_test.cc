#include "modules/papers/curvature/loss_surface.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "modules/papers/tests/curvature/small_problem.h"

namespace parley {
namespace {

std::vector<double> SurfaceOf(const SmallProblem& problem, uint64_t seed = 0) {
  return *MeasureLossSurface(*problem.model, problem.Peers(1, 0)[0],
                             problem.rows, {.points = 3, .seed = seed});
}

TEST(LossSurfaceTest, DirectionsHaveTheWeightsNormAndLeaveTheBias) {
  // With the unit vectors as rows, and targets that w fits, the loss at w + d
  // is ‖d‖²/6 if the bias stays.
  SmallProblem problem({.kind = "linear_regression", .features = 3});
  problem.w = {1, 2, 2, 10};
  Examples<double> examples;
  examples.rows = examples.features = 3;
  examples.dense = {1, 0, 0, 0, 1, 0, 0, 0, 1};
  examples.target = {11, 12, 12};
  problem.rows = Dataset<double>(std::move(examples));
  const std::vector<double> losses = SurfaceOf(problem);
  ASSERT_EQ(losses.size(), 9);
  EXPECT_EQ(losses[4], 0);
  for (const int i : {1, 3, 5, 7}) EXPECT_NEAR(losses[i], 9.0 / 6, 1e-12);
  EXPECT_NEAR(losses[0] + losses[2], 4 * 9.0 / 6, 1e-12);
  EXPECT_NE(losses, SurfaceOf(problem, 1));
}

TEST(LossSurfaceTest, RescalingOneFilterDoesNotChangeIt) {
  // The first hidden unit is never active, so only its share of the direction's
  // norm could change the loss.
  SmallProblem problem = SmallProblem::Network("relu");
  const ParameterSpec& spec = problem.model->spec();
  std::fill_n(problem.w.begin(), 3, 0);
  problem.w[spec.offset(1)] = -1e9;
  const std::vector<double> before = SurfaceOf(problem);
  std::fill_n(problem.w.begin(), 3, 1000);
  EXPECT_EQ(SurfaceOf(problem), before);
  EXPECT_NE(before[3], before[4]);
}

TEST(LossSurfaceTest, CanBeInterrupted) {
  const SmallProblem problem = SmallProblem::Network("relu");
  EXPECT_TRUE(absl::IsCancelled(
      MeasureLossSurface(*problem.model, problem.Peers(1, 0)[0], problem.rows,
                         {}, [] { return false; })
          .status()));
}

}  // namespace
}  // namespace parley
