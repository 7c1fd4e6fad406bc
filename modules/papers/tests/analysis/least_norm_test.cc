#include "modules/papers/analysis/least_norm.h"

#include <gtest/gtest.h>

#include <vector>

#include "common/model/direction.h"
#include "modules/papers/tests/analysis/rows.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

TEST(LeastNormTest, InterpolatesNearestToTheStart) {
  const std::vector<std::vector<double>> x = {{9, 9, 9}, {1, 1, 0}, {0, 1, 1}};
  for (const auto& data : {DenseRows(x, {9, 3, 0}), SparseRows(x, {9, 3, 0})}) {
    ASSERT_OK_AND_ASSIGN(const SignedRows rows, UnsignedRows(data.Slice(1, 3)));
    // Xᵀ(XXᵀ)⁻¹y, whatever the weights.
    ASSERT_OK_AND_ASSIGN(const LeastNorm least,
                         FindLeastNorm(rows, {3, 0}, {0.9, 0.1}, {0, 0, 0}));
    ASSERT_TRUE(least.interpolates);
    EXPECT_LT(Distance(least.w, {2, 1, -1}), 1e-14);
    // What the start has along (1, −1, 1), which no row sees, stays.
    ASSERT_OK_AND_ASSIGN(const LeastNorm near,
                         FindLeastNorm(rows, {3, 0}, {0.9, 0.1}, {3, 0, 0}));
    EXPECT_LT(Distance(near.w, {3, 0, 0}), 1e-14);
  }
}

TEST(LeastNormTest, WeighsRowsThatContradictEachOther) {
  ASSERT_OK_AND_ASSIGN(const SignedRows rows,
                       UnsignedRows(DenseRows({{1, 1}, {1, 1}}, {0, 8})));
  ASSERT_OK_AND_ASSIGN(const LeastNorm least,
                       FindLeastNorm(rows, {0, 8}, {0.75, 0.25}, {0, 0}));
  EXPECT_FALSE(least.interpolates);
  ASSERT_EQ(least.w.size(), 2);
  EXPECT_LT(Distance(least.w, {1, 1}), 1e-14);
  EXPECT_NEAR(least.loss, (0.75 * 4 + 0.25 * 36) / 2, 1e-13);
  EXPECT_TRUE(
      absl::IsCancelled(FindLeastNorm(rows, {0, 8}, {0.5, 0.5}, {0, 0}, [] {
                          return false;
                        }).status()));
}

}  // namespace
}  // namespace parley
