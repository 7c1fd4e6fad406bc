// Compares the histograms and the search for splits with plain loops.
#include <algorithm>
#include <cmath>
#include <vector>

#include "common/base/random.h"
#include "common/data/dataset.h"
#include "gtest/gtest.h"
#include "modules/trees/model/binned_rows.h"
#include "modules/trees/model/grower.h"

namespace parley {
namespace {

// The value b falls into bin b.
v1::TreeStart IntegerBins(int features, int bins) {
  v1::TreeStart start;
  start.set_gradient_exponent(-kGradientBits);
  start.set_hessian_exponent(-kGradientBits);
  for (int f = 0; f < features; ++f) {
    auto& feature = *start.add_features();
    for (int bin = 1; bin < bins; ++bin)
      feature.add_edges(static_cast<float>(bin));
  }
  return start;
}

TEST(HistogramTest, HasEachValueInItsSlot) {
  Rng rng(1, "", 0, "values");
  for (const auto& [features, bins] :
       {std::pair(7, 4), {600, 255}, {300, 256}, {3, kMaxTreeBins}}) {
    Examples<float> rows = {.rows = 40, .features = features};
    std::vector<GradientPair> pairs;
    std::vector<uint32_t> even;
    std::vector<uint64_t> found(size_t{2} * features * (bins + 1)),
        expected = found;
    for (uint32_t row = 0; row < rows.rows; ++row) {
      rows.target.push_back(0);
      pairs.push_back(GradientPair{row, 1});
      if (row % 2 == 0) even.push_back(row);
      for (int64_t f = 0; f < features; ++f) {
        const int bin = row == 0 ? bins : static_cast<int>(rng.Below(bins));
        rows.dense.push_back(bin == bins ? NAN : static_cast<float>(bin));
        if (row % 2 != 0) continue;
        expected[2 * (f * (bins + 1) + bin)] += row;
        expected[2 * (f * (bins + 1) + bin) + 1] += 1;
      }
    }
    BinnedRows(Dataset<float>(rows).All(), IntegerBins(features, bins))
        .AddToHistogram(even, pairs.data(), found.data());
    EXPECT_EQ(found, expected) << features;
  }
}

TEST(HistogramTest, NoSkippedSplitIsBetterThanTheChosenOne) {
  constexpr int kColumns = 4, kBins = 250, kSlots = kBins + 1;
  const v1::TreeStart start = IntegerBins(kColumns, kBins);
  for (int seed = 0; seed < 300; ++seed) {
    Rng rng(seed, "", 0, "gradients");
    const TreeSettings settings = {
        .features = kColumns, .depth = 1, .lambda = seed % 2 * 1.0};
    // Each row has a Hessian of 1.
    int64_t g[kColumns][kSlots] = {}, h[kColumns][kSlots] = {}, total = 0;
    const int rows = 10 + 3 * seed;
    for (int row = 0; row < rows; ++row) {
      const int64_t gradient = std::llround(20 * rng.Normal()) + seed % 7;
      total += gradient;
      for (int f = 0; f < kColumns; ++f) {
        const uint64_t slot =
            std::min<uint64_t>(rng.Below(kBins + 20 * f), kBins);
        g[f][slot] += gradient;
        ++h[f][slot];
      }
    }
    const auto score = [&](int64_t gradient, int64_t hessian) {
      return std::pow(gradient, 2) /
             (static_cast<double>(hessian) + settings.lambda);
    };
    double best = 0;
    std::vector<uint64_t> histogram;
    for (int f = 0; f < kColumns; ++f) {
      for (int slot = 0; slot < kSlots; ++slot) {
        histogram.push_back(g[f][slot] << kGradientBits);
        histogram.push_back(h[f][slot] << kGradientBits);
      }
      for (const int missing_left : {0, 1}) {
        int64_t left_g = missing_left * g[f][kBins],
                left_h = missing_left * h[f][kBins];
        for (int bin = 0; bin < kBins; ++bin) {
          left_g += g[f][bin];
          left_h += h[f][bin];
          if (left_h == 0 || left_h == rows) continue;
          best = std::max(best, score(left_g, left_h) +
                                    score(total - left_g, rows - left_h));
        }
      }
    }
    const auto grower = MakeHistogramGrower(settings, start);
    grower->Take(histogram, 0);
    ASSERT_NEAR(grower->trees()[0].nodes[0].gain, best - score(total, rows),
                1e-6 * best)
        << seed;
  }
}

}  // namespace
}  // namespace parley
