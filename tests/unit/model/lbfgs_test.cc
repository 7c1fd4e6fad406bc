#include "common/model/lbfgs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <vector>

namespace parley::lbfgs_test {
namespace {

constexpr int kWeights = 20;
constexpr double kRidge = 1e-4;

// The curvatures fall from 10 to 0.001. The last element is the intercept.
double CurvatureOf(int i) {
  return i == kWeights ? 1 : 10 * std::pow(1e-4, i / (kWeights - 1.0));
}

void StepTowards(double intercept, Lbfgs& lbfgs, std::vector<double>& x) {
  std::vector<double> gradient;
  for (int i = 0; i <= kWeights; ++i)
    gradient.push_back(CurvatureOf(i) *
                       (x[i] - (i < kWeights ? 1 : intercept)));
  lbfgs.Step(absl::MakeSpan(gradient), absl::MakeSpan(x));
}

TEST(LbfgsTest, FindsThePenalizedMinimumWhateverTheIntercept) {
  for (const double intercept : {0.0, 1e6}) {
    Lbfgs lbfgs({.ridge = kRidge, .weights = kWeights}, kWeights + 1);
    std::vector<double> x(kWeights + 1);
    for (int round = 0; round < 300; ++round) StepTowards(intercept, lbfgs, x);
    double excess = 0;  // Of the objective, which is about 13 at the start.
    for (int i = 0; i < kWeights; ++i) {
      const double curvature = CurvatureOf(i) + kRidge;
      excess += curvature / 2 * std::pow(x[i] - CurvatureOf(i) / curvature, 2);
    }
    EXPECT_LT(excess, 1e-5);
    EXPECT_NEAR(x.back(), intercept, 1e-6);
    const std::vector<double> converged = x;
    StepTowards(intercept, lbfgs, x);
    EXPECT_EQ(x, converged);
  }
}

TEST(LbfgsTest, GoesOnIfTheMinimumMovesAfterItHasConverged) {
  Lbfgs lbfgs({.ridge = kRidge, .weights = kWeights}, kWeights + 1);
  std::vector<double> x(kWeights + 1);
  for (int round = 0; round < 300; ++round) StepTowards(1, lbfgs, x);
  for (int round = 0; round < 300; ++round) StepTowards(2, lbfgs, x);
  EXPECT_NEAR(x.back(), 2, 1e-3);
}

TEST(LbfgsTest, ItsStateIsAllThatLaterStepsDependOn) {
  const LbfgsOptions options = {.ridge = kRidge, .weights = kWeights};
  Lbfgs first(options, kWeights + 1), second(options, kWeights + 1);
  std::vector<double> x(kWeights + 1);
  for (int round = 0; round < 40; ++round) StepTowards(3, first, x);
  std::ranges::copy(first.state().As<double>(),
                    second.state().As<double>().begin());
  std::vector<double> y = x;
  for (int round = 0; round < 10; ++round) {
    StepTowards(3, first, x);
    StepTowards(3, second, y);
  }
  EXPECT_EQ(x, y);
}

}  // namespace
}  // namespace parley::lbfgs_test
