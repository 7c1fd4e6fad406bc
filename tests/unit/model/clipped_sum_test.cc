#include "common/model/clipped_sum.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <type_traits>
#include <vector>

#include "common/data/dataset.h"
#include "common/model/batch_ops.h"
#include "common/model/clipping.h"
#include "tests/unit/model/examples.h"

namespace parley {
namespace {

using UnitRows = std::vector<std::vector<int64_t>>;

template <typename A, typename B>
double DistanceOf(const std::vector<A>& a, const std::vector<B>& b) {
  long double squares = 0;
  for (size_t i = 0; i < a.size(); ++i) {
    const long double difference = static_cast<long double>(a[i]) - b[i];
    squares += difference * difference;
  }
  return static_cast<double>(std::sqrt(squares));
}

template <typename T>
double LengthOf(const std::vector<T>& x) {
  return DistanceOf(x, std::vector<T>(x.size()));
}

UnitRows SingleRows(int64_t begin, int64_t end) {
  UnitRows units;
  for (int64_t row = begin; row < end; ++row) units.push_back({row});
  return units;
}

// A model with random parameters and rows.
template <typename T>
struct ClipCase {
  ClipCase(const ModelOptions& options, int64_t rows)
      : model(MustMake<T>(options)),
        w(DrawVector<T>(model->spec().elements(), 0.4, Rng(1, "w"))),
        data(DrawData<T>(rows, options.features, model->target_kind(),
                         options.classes, Rng(2, "rows"), options.vocabulary)) {
  }

  Dataset<T> Rows(bool sparse) const {
    Examples<T> rows;
    rows.rows = data.rows;
    rows.features = data.features;
    rows.target = data.target;
    rows.sparse = sparse;
    if (!sparse) {
      rows.dense = data.dense;
      return Dataset<T>(std::move(rows));
    }
    rows.row_begin = {0};
    for (int64_t i = 0; i < std::ssize(data.dense); ++i) {
      if (data.dense[i] != 0) {
        rows.column.push_back(static_cast<int32_t>(i % data.features));
        rows.value.push_back(data.dense[i]);
      }
      if ((i + 1) % data.features == 0) {
        rows.row_begin.push_back(std::ssize(rows.value));
      }
    }
    return Dataset<T>(std::move(rows));
  }

  std::vector<T> Sum(const UnitRows& units, double clip_norm,
                     bool sparse) const {
    DatasetSource<T> source(Rows(sparse));
    ClippedSum<T> sum(*model, source, w, class_weights, clip_norm);
    for (const std::vector<int64_t>& rows : units) sum.Add(rows);
    std::vector<T> result(w.size());
    sum.Finish(absl::MakeSpan(result));
    return result;
  }

  // Returns the mean of the rows' gradients, which are computed one by one.
  std::vector<double> Gradient(const std::vector<int64_t>& rows) const {
    const std::vector<T> weights(class_weights.begin(), class_weights.end());
    Workspace<T> workspace;
    std::vector<T> one(w.size());
    std::vector<double> mean(w.size());
    for (const int64_t row : rows) {
      Batch<T> batch = RowRange(data.Dense(), row, row + 1);
      if (!weights.empty()) batch.class_weight = weights.data();
      model->LossAndGradient(w, batch, absl::MakeSpan(one), workspace);
      for (size_t i = 0; i < one.size(); ++i) {
        mean[i] += one[i] / static_cast<double>(rows.size());
      }
    }
    return mean;
  }

  std::unique_ptr<Model<T>> model;
  std::vector<T> w;
  TestData<T> data;
  std::vector<double> class_weights;
};

template <typename T>
class ClippedSumTest : public ::testing::Test {};
using ClippedTypes = ::testing::Types<float, double>;
TYPED_TEST_SUITE(ClippedSumTest, ClippedTypes);

TYPED_TEST(ClippedSumTest, MatchesGradientsClippedOneByOne) {
  using T = TypeParam;
  UnitRows units = SingleRows(0, 290);  // More than one block.
  units.insert(units.begin() + 7, {299, 290});
  units.push_back({291, 292, 293, 294, 295, 296, 297, 298});
  for (const ModelOptions& options : AllModels(9)) {
    for (const bool weighted : {false, true}) {
      SCOPED_TRACE(Describe(options) + (weighted ? " weighted" : ""));
      ClipCase<T> c(options, 300);
      if (weighted && c.model->target_kind() == TargetKind::kReal) continue;
      if (weighted) c.class_weights = {0.5, 3, 0};
      std::vector<std::vector<double>> gradients;
      std::vector<double> norms;
      for (const std::vector<int64_t>& rows : units) {
        gradients.push_back(c.Gradient(rows));
        norms.push_back(LengthOf(gradients.back()));
      }
      std::vector<double> sorted = norms;
      std::sort(sorted.begin(), sorted.end());
      // The first clips nearly all units, and the second a third of them.
      for (const double clip_norm : {1e-3, sorted[200]}) {
        std::vector<double> expected(c.w.size());
        for (size_t u = 0; u < units.size(); ++u) {
          const double factor = std::min(1.0, 0.99 * clip_norm / norms[u]);
          for (size_t i = 0; i < expected.size(); ++i) {
            expected[i] += factor * gradients[u][i];
          }
        }
        ASSERT_GT(LengthOf(expected), clip_norm);
        for (const bool sparse : {false, true}) {
          EXPECT_LT(DistanceOf(c.Sum(units, clip_norm, sparse), expected),
                    (std::is_same_v<T, float> ? 1e-3 : 1e-10) * clip_norm);
        }
      }
    }
  }
}

// Row 0 gets each of the extreme values in one feature, in all, or as its
// target, and joins a batch by itself or as one of a person's rows.
TYPED_TEST(ClippedSumTest, AnyUnitMovesTheSumByAtMostTheNorm) {
  using T = TypeParam;
  using Limits = std::numeric_limits<T>;
  constexpr double kClipNorm = 0.05;
  const UnitRows others = SingleRows(2, 20);
  for (const ModelOptions& options : AllModels(9)) {
    ClipCase<T> c(options, 20);
    const TestData<T> original = c.data;
    for (const bool sparse : {false, true}) {
      c.data = original;
      const std::vector<T> without = c.Sum(others, kClipNorm, sparse);
      double largest = 0;
      for (const T value :
           {Limits::quiet_NaN(), Limits::infinity(), -Limits::infinity(),
            Limits::max(), T(1e30), T(-1e30), T(1e18), T(1e9), T(-40), T(1),
            T(1e-30), Limits::denorm_min()}) {
        for (const int64_t features :
             {int64_t{0}, int64_t{1}, options.features}) {
          c.data = original;
          std::fill_n(c.data.dense.begin(), features, value);
          if (features == 0) c.data.target[0] = value;
          for (const std::vector<int64_t>& unit : UnitRows{{0}, {1, 0}}) {
            UnitRows units = others;
            units.insert(units.begin() + 5, unit);
            const double moved =
                DistanceOf(c.Sum(units, kClipNorm, sparse), without);
            ASSERT_LE(moved, kClipNorm)
                << Describe(options) << ": " << value << " in " << features
                << " features, rows " << unit.size() << ", sparse " << sparse;
            largest = std::max(largest, moved);
          }
        }
      }
      EXPECT_NEAR(largest, 0.99 * kClipNorm, 1e-3 * kClipNorm);
    }
  }
}

// The square of the slope underflows, but the gradient is 1e-6 long.
TEST(ClippedSumRoundingTest, ClipsATinySlopeTimesAHugeInput) {
  ClipCase<float> c({.kind = "linear_regression", .features = 1, .bias = false},
                    1);
  c.w = {0};
  c.data.dense = {1e18f};
  c.data.target = {1e-24f};
  const double length = LengthOf(c.Sum({{0}}, 1e-9, false));
  EXPECT_GT(length, 0);
  EXPECT_LE(length, 1e-9);
}

// Equal rows make the sum as long as it can be, and their rounding errors do
// not cancel.
TEST(ClippedSumRoundingTest, KeepsTheBoundInALargeBatchOfEqualRows) {
  constexpr int64_t kRows = 16'000;
  ClipCase<float> c({.kind = "softmax", .features = 5, .classes = 3},
                    kRows + 1);
  for (int64_t row = 1; row <= kRows; ++row) {
    std::copy_n(c.data.dense.begin(), 5, c.data.dense.begin() + 5 * row);
    c.data.target[row] = c.data.target[0];
  }
  const std::vector<float> without = c.Sum(SingleRows(0, kRows), 0.01, false);
  EXPECT_NEAR(LengthOf(without), kRows * 0.0099, 0.01);
  EXPECT_NEAR(DistanceOf(c.Sum(SingleRows(0, kRows + 1), 0.01, false), without),
              0.0099, 1e-4);
}

TEST(ClippedSumRoundingTest, FinishStartsANewSum) {
  const ClipCase<float> c({.kind = "logistic", .features = 4}, 3);
  DatasetSource<float> source(c.Rows(false));
  ClippedSum<float> sum(*c.model, source, c.w, {}, 1);
  std::vector<float> result(c.w.size());
  sum.Add({0});
  sum.Add({1, 2});
  sum.Finish(absl::MakeSpan(result));
  EXPECT_GT(LengthOf(result), 0);
  sum.Finish(absl::MakeSpan(result));
  EXPECT_EQ(LengthOf(result), 0);
}

}  // namespace
}  // namespace parley
