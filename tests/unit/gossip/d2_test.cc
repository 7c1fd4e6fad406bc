// D² on running peers, against a loop over dense matrices that is written from
// its paper; and which mixing matrices it needs.
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <string>

#include "tests/unit/gossip/matrix_bench.h"

namespace parley::d2_test {
namespace {

constexpr int64_t kPeers = 16;
constexpr int64_t kElements = 5;
constexpr double kEta = 0.1;

// arXiv 1803.07068, algorithm 1.
class D2 {
 public:
  void Step(const Matrix& w, Matrix* x) {
    const Matrix g = Gradients(*x);
    const Matrix next = last_x_.empty()
                            ? w * (*x - kEta * g)
                            : w * (2 * *x - last_x_ - kEta * (g - last_g_));
    last_x_ = *x;
    last_g_ = g;
    *x = next;
  }

 private:
  Matrix last_x_, last_g_;
};

// Of the sum of all peers' losses: Σ a_j ∘ x = Σ b_j.
Matrix Minimum() {
  const Matrix minus_b = Gradients(Matrix(kPeers, kElements));
  const Matrix a = Gradients(Matrix(kPeers, kElements, 1)) - minus_b;
  const Matrix sum_a = MeanRow(a), sum_minus_b = MeanRow(minus_b);
  Matrix at(1, kElements);
  for (int64_t i = 0; i < kElements; ++i) {
    at(0, i) = -sum_minus_b(0, i) / sum_a(0, i);
  }
  return Repeated(at, kPeers);
}

double FromMinimum(const Matrix& x) { return Norm(x - Minimum()); }

Matrix Plain(const char* topology) {
  return MatrixOf(*MakeSchedule({.kind = topology}, kPeers), 0);
}

class D2Test : public testing::TestWithParam<const char*> {};

TEST_P(D2Test, PeersMixWithTheLazyMatrixAndReachTheMinimum) {
  D2 d2;
  Matrix end;
  const Matrix half = (Matrix::Identity(kPeers) + Plain(GetParam())) / 2;
  Compare({.topology = {.kind = GetParam(), .lazy = true},
           .algorithm = {.kind = "d2"},
           .rounds = 400,
           .peers = kPeers},
          [&](const Matrix& w, Matrix* x) {
            EXPECT_LT(Norm(w - half), 1e-14);
            d2.Step(half, x);
            end = *x;
          });
  EXPECT_LT(FromMinimum(end), 1e-2);
  EXPECT_GT(FromMinimum(StartMatrix(kPeers, kElements)), 5);
}

INSTANTIATE_TEST_SUITE_P(All, D2Test,
                         testing::Values("ring", "hypercube", "torus", "grid"),
                         [](const auto& info) {
                           return std::string(info.param);
                         });

TEST(PlainD2, DivergesBelowAThird) {
  for (const char* topology : {"hypercube", "torus", "grid"}) {
    SCOPED_TRACE(topology);
    const Matrix w = Plain(topology);
    EXPECT_LT(Eigenvalues(w)[0], -0.4);
    D2 d2;
    Matrix x = StartMatrix(kPeers, kElements);
    for (int t = 0; t < 400; ++t) d2.Step(w, &x);
    EXPECT_GT(FromMinimum(x), 1e20);
  }
}

// λ = −1/3: z² − 2λz + λ has the root −1, of which half is in what alternates.
TEST(PlainD2, KeepsWhatAlternatesOnARing) {
  const Matrix w = Plain("ring");
  EXPECT_NEAR(Eigenvalues(w)[0], -1.0 / 3, 1e-12);
  Matrix last(kPeers, 1);
  for (int64_t j = 0; j < kPeers; ++j) last(j, 0) = j % 2 == 0 ? 1 : -1;
  Matrix x = w * last;
  for (int t = 2; t <= 400; ++t) {
    const Matrix next = w * (2 * x - last);
    last = x;
    x = next;
  }
  double least = HUGE_VAL;
  for (const double number : x.numbers()) {
    least = std::min(least, std::abs(number));
  }
  EXPECT_NEAR(least, 0.5, 1e-12);
}

}  // namespace
}  // namespace parley::d2_test
