#include "modules/papers/curvature/disagreement.h"

#include <gtest/gtest.h>

#include <vector>

#include "modules/papers/tests/curvature/small_problem.h"

namespace parley {
namespace {

// Of plain normal z, and of those that measurements take, with their weights.
TEST(DisagreementTest, PerturbationsAreNormalWithThePeersCovariance) {
  constexpr int kPeers = 5, kDraws = 100'000;
  const std::vector<ParameterVector> peers =
      SmallProblem({.kind = "linear_regression", .features = 3})
          .Peers(kPeers, 1);
  std::vector<const ParameterVector*> models;
  std::vector<Point> rows;  // with a weight at their ends
  for (const ParameterVector& peer : peers) {
    models.push_back(&peer);
    rows.emplace_back(peer.As<double>().begin(), peer.As<double>().end())
        .push_back(0);
  }
  const Disagreement spread(models);
  Rng rng(7, "z");
  for (int i = 0; i < kDraws; ++i) {
    rows.emplace_back(spread.Perturbation(RandomPoint(kPeers, 1, rng)))
        .push_back(1.0 / kDraws);
  }
  for (int i = 0; i < kDraws / kPeers; ++i) {
    const NormalDraw draw = DrawNormal(kPeers, rng);
    for (const Point& z : draw.z) {
      rows.emplace_back(spread.Perturbation(z))
          .push_back(2 * draw.weight * kPeers / kDraws);
    }
  }
  ExpectOfNumPy(rows, R"(
xi = np.cov(a[:5, :-1].T, bias=True)
close = np.testing.assert_allclose
for drawn, off in zip(np.split(a[5:], 2), (0.02, 1e-10)):
    e, weight = drawn[:, :-1], drawn[:, -1]
    close(e.T * weight @ e, xi, rtol=0, atol=off * xi.max())
    close(weight @ e**4, 3 * np.diag(xi)**2, rtol=0.04)
    close(weight @ abs(e), np.sqrt(2 / np.pi * np.diag(xi)), rtol=0.01))");
}

}  // namespace
}  // namespace parley
