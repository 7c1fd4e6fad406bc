#include "modules/papers/curvature/sharpness.h"

#include <gtest/gtest.h>

#include <cmath>
#include <vector>

#include "modules/papers/tests/curvature/small_problem.h"

namespace parley {
namespace {

TEST(SharpnessTest, ProductsAreThoseOfTheDenseHessian) {
  const SmallProblem problem = SmallProblem::Network("tanh");
  const std::vector<Point> hessian = problem.DenseHessian();
  Rng rng(3, "v");
  const Point v = RandomPoint(hessian.size(), 1, rng);
  const Point product = problem.Loss().HessianTimes(problem.w, v);
  for (size_t i = 0; i < v.size(); ++i) {
    EXPECT_NEAR(product[i], InnerProduct(hessian[i], v), 1e-8) << i;
  }
}

TEST(SharpnessTest, HutchinsonFindsTheTracesAndKnowsItsError) {
  constexpr int kDraws = 4000;
  const SmallProblem problem = SmallProblem::Network("tanh");
  const std::vector<Point> hessian = problem.DenseHessian();
  ProbeLoss loss = problem.Loss();
  const HessianTraces found =
      EstimateTraces(loss, problem.w, kDraws, Rng(4, "signs"));
  const ParameterSpec& spec = problem.model->spec();
  double whole = 0, scale_free = 0, variance = 0;
  ASSERT_EQ(found.layers.size(), 4);
  for (size_t l = 0, i = 0; l < 4; ++l) {
    double trace = 0, squares = 0;
    for (int64_t k = 0; k < spec.tensors()[l].elements(); ++k, ++i) {
      trace += hessian[i][i];
      squares += problem.w[i] * problem.w[i];
      variance += 2 * (InnerProduct(hessian[i], hessian[i]) -
                       hessian[i][i] * hessian[i][i]);
    }
    EXPECT_NEAR(found.layers[l].mean(), trace, 4 * *found.layers[l].error());
    whole += trace;
    scale_free += trace * squares;
  }
  EXPECT_NEAR(found.whole.mean() / whole, 1, 0.03);
  EXPECT_NEAR(found.scale_free.mean() / scale_free, 1, 0.04);
  EXPECT_NEAR(*found.whole.error() / std::sqrt(variance / kDraws), 1, 0.1);
}

TEST(SharpnessTest, RescaledLayersChangeTheTraceButNotTheScaleFreeOne) {
  const SmallProblem problem = SmallProblem::Network("relu");
  Point rescaled = problem.w;
  const ParameterSpec& spec = problem.model->spec();
  for (int64_t i = 0; i < spec.offset(3); ++i) {
    rescaled[i] *= i < spec.offset(2) ? 4 : 0.25;
  }
  ProbeLoss loss = problem.Loss();
  ASSERT_NEAR(loss.Evaluate(rescaled).loss, loss.Evaluate(problem.w).loss,
              1e-9);
  const HessianTraces a = EstimateTraces(loss, problem.w, 8000, Rng(5, "v"));
  const HessianTraces b = EstimateTraces(loss, rescaled, 8000, Rng(5, "v"));
  EXPECT_GT(b.whole.mean() / a.whole.mean(), 3);
  EXPECT_NEAR(b.scale_free.mean() / a.scale_free.mean(), 1, 0.1);
}

TEST(SharpnessTest, LanczosRisesToTheLargestEigenvalueAndStaysThere) {
  const SmallProblem problem = SmallProblem::Network("tanh");
  ProbeLoss loss = problem.Loss();
  std::vector<Point> rows = problem.DenseHessian();
  Point& found = rows.emplace_back(problem.w.size());
  for (int i = 0; i < std::ssize(found);
       ++i) {  // far more steps than dimensions
    found[i] = LargestEigenvalue(loss, problem.w, 1 + 3 * i, Rng(6, "start"));
  }
  ExpectOfNumPy(rows, R"(
values, found = np.linalg.eigvalsh(a[:-1]), a[-1]
assert values[0] < 0 and found[0] < found[1] < found[2] < values[-1], found
np.testing.assert_allclose(found[5:], values[-1], rtol=1e-7))");
}

}  // namespace
}  // namespace parley
