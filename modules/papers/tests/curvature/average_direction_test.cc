#include "modules/papers/curvature/average_direction.h"

#include <gtest/gtest.h>

#include <cmath>
#include <vector>

#include "modules/papers/tests/curvature/small_problem.h"

namespace parley {
namespace {

absl::StatusOr<AverageDirectionReport> Measure(
    ProbeLoss loss, const std::vector<ParameterVector>& peers,
    PathPoint* path = nullptr) {
  std::vector<NamedModel> named;
  named.reserve(peers.size());
  for (const ParameterVector& peer : peers) named.push_back({"peer", &peer});
  PathPoint none;
  return MeasureAverageDirection(
      loss, named,
      {.draws = 2, .hutchinson_draws = 2, .lanczos_steps = 9, .smooth = true},
      path != nullptr ? path : &none);
}

TEST(AverageDirectionTest, OfAQuadraticLossAllGapsAreHalfTheTraceOfHXi) {
  const SmallProblem problem({.kind = "linear_regression", .features = 3});
  const std::vector<ParameterVector> peers = problem.Peers(6, 1);
  const std::vector<Point> hessian = problem.DenseHessian();
  double gap = 0;
  Point variances;
  for (size_t i = 0; i < 4; ++i) {
    for (size_t k = 0; k < 4; ++k) {
      double both = 0, one = 0, other = 0;
      for (const ParameterVector& peer : peers) {
        both += peer.As<double>()[i] * peer.As<double>()[k] / 6;
        one += peer.As<double>()[i] / 6;
        other += peer.As<double>()[k] / 6;
      }
      gap += hessian[i][k] * (both - one * other) / 2;
      if (i == k) variances.push_back(both - one * other);
    }
  }
  const AverageDirectionReport found = *Measure(problem.Loss(), peers);
  for (const char* name : {"gap_sampled", "gap_peers", "gap_hessian"}) {
    EXPECT_NEAR(found.numbers.at(name), gap, 1e-9) << name;
  }
  const double weights = variances[0] + variances[1] + variances[2];
  EXPECT_NEAR(found.layers.at(0).numbers.at("consensus"), weights, 1e-12);
  EXPECT_NEAR(found.layers.at(1).numbers.at("consensus"), variances[3], 1e-12);
  EXPECT_NEAR(found.numbers.at("consensus"), weights + variances[3], 1e-12);
  EXPECT_LT(found.numbers.at("gradient_shift"), 1e-13);
  EXPECT_FALSE(found.numbers.contains("residual_order"));
  EXPECT_FALSE(found.numbers.contains("accuracy"));
}

TEST(AverageDirectionTest, TheShiftIsOfSecondOrderAndTheResidualOfThird) {
  const SmallProblem problem = SmallProblem::Network("tanh");
  const auto far = Measure(problem.Loss(), problem.Peers(5, 1e-2))->numbers;
  const auto near = Measure(problem.Loss(), problem.Peers(5, 1e-3))->numbers;
  const auto order = [&](const char* name) {
    return std::log10(far.at(name) / near.at(name));
  };
  EXPECT_NEAR(order("gradient_shift"), 2, 0.05);
  EXPECT_NEAR(order("third_moment"), 3, 1e-9);
  EXPECT_NEAR(order("gradient_residual"), 3, 0.1);
  EXPECT_NEAR(near.at("residual_order"), 3, 0.02);
}

TEST(AverageDirectionTest, PeersThatAgreeHaveNoGapAndStillAPath) {
  SmallProblem problem = SmallProblem::Network("tanh");
  PathPoint path;
  const auto first =
      Measure(problem.Loss(), problem.Peers(3, 0), &path)->numbers;
  for (const char* name : {"consensus", "gap_sampled", "gap_peers",
                           "gap_hessian", "gradient_residual"}) {
    EXPECT_EQ(first.at(name), 0) << name;
  }
  EXPECT_FALSE(first.contains("gradient_change"));
  const Point before = problem.GradientAt(problem.w);
  problem.w[2] += 0.5;
  const auto second =
      Measure(problem.Loss(), problem.Peers(3, 0), &path)->numbers;
  EXPECT_NEAR(second.at("gradient_change"),
              DistanceBetween(problem.GradientAt(problem.w), before) / 0.5,
              1e-12);
}

TEST(AverageDirectionTest, WhatIsBrokenOffTellsNothing) {
  const SmallProblem problem = SmallProblem::Network("tanh");
  int pieces = 0;
  PathPoint path;
  EXPECT_TRUE(absl::IsCancelled(Measure({problem.model.get(), problem.rows,
                                         [&] { return ++pieces < 30; }},
                                        problem.Peers(3, 1), &path)
                                    .status()));
  EXPECT_EQ(pieces, 30);
  EXPECT_TRUE(path.mean.empty());
}

}  // namespace
}  // namespace parley
