// A Booster with its sites' TreeSites. modules/trees/tests/xgboost_test.py
// compares the same code with XGBoost.
#include <algorithm>
#include <cmath>
#include <set>
#include <vector>

#include "common/base/random.h"
#include "common/privacy/packed_numbers.h"
#include "gmock/gmock.h"
#include "modules/trees/model/booster.h"
#include "modules/trees/model/steps.h"
#include "modules/trees/model/tree_site.h"
#include "modules/trees/model/xgboost_json.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

constexpr int kFeatures = 3;

// The features are continuous, continuous with gaps, and discrete.
Examples<float> DrawRows(int64_t rows, int classes, double scale = 1) {
  Rng rng(1, "", 0, "rows");
  Examples<float> all = {.rows = rows, .features = kFeatures};
  for (int64_t row = 0; row < rows; ++row) {
    const double a = rng.Normal();
    const double b = 1e6 * rng.Normal();
    const auto c = static_cast<double>(rng.Below(4));
    all.dense.insert(
        all.dense.end(),
        {static_cast<float>(a), rng.Below(5) == 0 ? NAN : static_cast<float>(b),
         static_cast<float>(c)});
    const double y = std::abs(a * c + b / 1e6 + rng.Normal() / 2);
    all.target.push_back(static_cast<float>(
        classes == 0 ? scale * y : std::min<int>(y, classes - 1)));
  }
  return all;
}

absl::StatusOr<Tally> AnswerOf(TreeSite& site, const Booster& booster) {
  v1::TreeQuestion question;
  v1::TreeHistory history;
  question.ParseFromString(booster.question());
  history.ParseFromString(booster.HistoryFrom(0));
  const absl::Status followed = site.Follow(history, question.digest());
  return followed.ok() ? site.Sum(question) : followed;
}

struct TreeSites {
  TreeSites(const TreeSettings& settings, const Examples<float>& rows,
            const std::vector<int64_t>& ends)
      : settings(settings),
        booster(settings),
        forest(Forest::OffsetOf(settings, settings.max_rounds)) {
    const Dataset<float> all(rows);
    int64_t begin = 0;
    for (const int64_t end : ends) {
      parts.push_back(all.Slice(std::exchange(begin, end), end));
      sites.push_back(
          std::make_unique<TreeSite>(settings, parts.back(), parts.back()));
    }
  }

  Tally Sum() {
    Tally sum = AnswerOf(*sites[0], booster).value();
    for (size_t i = 1; i < sites.size(); ++i) {
      sum.Add(AnswerOf(*sites[i], booster).value());
    }
    return sum;
  }

  // `before_sum` may disturb the sites.
  const std::vector<float>& Grow(const std::function<void()>& before_sum = [] {
  }) {
    while (booster.rounds() < settings.max_rounds) {
      for (booster.Restart(); !booster.done();) {
        before_sum();
        EXPECT_OK(booster.Take(Sum()));
      }
      const Booster::Change change = booster.Finish({}, 0);
      std::ranges::copy(change.values, forest.begin() + change.first);
    }
    return forest;
  }

  const TreeSettings settings;
  Booster booster;
  std::vector<float> forest;
  std::vector<Dataset<float>> parts;
  std::vector<std::unique_ptr<TreeSite>> sites;
};

TreeSettings SettingsFor(int classes) {
  return {.features = kFeatures,
          .classes = classes,
          .depth = 3,
          .bins = 16,
          .max_rounds = 3};
}

TEST(TreesTest, WeightsKeepTheirPrecisionAndCannotOverflow) {
  TreeSites run({.features = 1,
                 .depth = 1,
                 .min_rows = 1,
                 .learning_rate = 1,
                 .lambda = 0,
                 .min_child_weight = 0,
                 .weighted = true},
                {.rows = 3,
                 .features = 2,
                 .dense = {1, 1e9, 2, 0.1, 2, 0.3},
                 .target = {0, 10, 2}},
                {1, 3});
  EXPECT_NEAR(Forest(run.settings, run.Grow()).node(0, 0, 2).value, 4, 1e-5);
  run.booster.Restart();
  Tally sum = run.Sum();
  EXPECT_OK(run.booster.CheckRange(3, 0, sum));
  for (int i = 0; i < 11; ++i) sum.Add(Tally(sum));
  EXPECT_THAT(std::string(run.booster.CheckRange(3, 0, sum).message()),
              HasSubstr("overflow"));
}

TEST(TreesTest, AStumpFollowsTheFormulas) {
  TreeSites run(
      {.features = 1, .depth = 1, .min_rows = 1, .learning_rate = 0.5},
      {.rows = 4,
       .features = 1,
       .dense = {1, 2, 3, NAN},
       .target = {0, 2, 10, 12}},
      {1, 4});
  const Forest forest(run.settings, run.Grow());
  EXPECT_EQ(forest.base(0), 6);
  // The gradients are 6 + 4 on the left and −4 − 6 on the right.
  const TreeNode root = forest.node(0, 0, 0);
  EXPECT_EQ(root.kind, TreeNode::kMissingRight);
  EXPECT_EQ(root.value, 3);
  EXPECT_FLOAT_EQ(root.gain, 2 * 100.0 / (2 + 1));
  EXPECT_FLOAT_EQ(forest.node(0, 0, 1).value, 0.5 * -10 / (2 + 1));
  EXPECT_FLOAT_EQ(forest.node(0, 0, 2).value, 0.5 * 10 / (2 + 1));
}

TEST(TreesTest, NoBitDependsOnTheDivisionOfRowsOrOnRestarts) {
  for (const int classes : {0, 2, 4}) {
    const Examples<float> rows = DrawRows(500, classes);
    TreeSettings settings = SettingsFor(classes);
    settings.balanced = classes > 0;
    const std::vector<float> pooled = TreeSites(settings, rows, {500}).Grow();
    EXPECT_OK(Forest(settings, pooled).Check());
    TreeSites run(settings, rows, {1, 170, 171, 500});
    EXPECT_EQ(pooled, run.Grow([&run] {
      run.sites[1] = std::make_unique<TreeSite>(run.settings, run.parts[1],
                                                Dataset<float>());
    }));
  }
}

TEST(TreesTest, ASiteEvaluatesAsTheModelDoes) {
  TreeSites run(SettingsFor(4), DrawRows(300, 4), {300});
  Workspace<float> workspace;
  const EvalSums expected =
      MakeForestModel(run.settings)
          .value()
          ->Evaluate(run.Grow(), run.parts[0].All(), workspace, nullptr);
  AnswerOf(*run.sites[0], run.booster).IgnoreError();  // It follows.
  EXPECT_EQ(run.sites[0]->Evaluate(nullptr).loss, expected.loss);
  EXPECT_LT(expected.loss / 300, 1.0);
}

TEST(TreesTest, TargetsOfAnyScaleGiveTheSameTrees) {
  const TreeSettings settings = SettingsFor(0);
  const auto margins = [&settings](double scale) {
    TreeSites run(settings, DrawRows(300, 0, scale), {100, 300});
    std::vector<float> found;
    EXPECT_OK(
        Forest(settings, run.Grow()).AddMargins(0, run.parts[0].All(), found));
    for (float& margin : found) margin /= static_cast<float>(scale);
    return found;
  };
  for (const double scale : {0x1p-60, 0x1p90}) {
    EXPECT_EQ(margins(scale), margins(1)) << scale;
  }
}

TEST(TreesTest, SumsThatCouldOverflowAreRefused) {
  TreeSites run(SettingsFor(0), DrawRows(100, 0), {100});
  run.Grow();
  EXPECT_OK(run.booster.CheckRange(1e9, 0.5));
  EXPECT_THAT(run.booster.CheckRange(1e9 + 1, 0.5).message(),
              HasSubstr("at most 1000000000 rows"));
  EXPECT_THAT(run.booster.CheckRange(100, 1e20).message(),
              HasSubstr("could overflow"));
}

TEST(TreesTest, EachSumFitsIntoTheBytesThatThePreviousOneAllows) {
  std::set<uint32_t> widths;
  for (int variant = 0; variant < 24; ++variant) {
    TreeSettings settings = SettingsFor(2 * (variant % 3));
    settings.balanced = settings.classes > 0 && variant % 2 == 0;
    settings.learning_rate = variant < 12 ? 0.3 : 30;  // The latter diverges.
    const int64_t count = variant % 4 < 2 ? 300 : 2000;
    Examples<float> rows = DrawRows(count, settings.classes, 1e-9);
    settings.weighted = variant % 12 >= 6;
    if (settings.weighted) {
      --settings.features;
      for (int64_t i = 2; i < 3 * count; i += 3) {
        rows.dense[i] = std::pow(100.0F, rows.dense[i]);
      }
    }
    TreeSites run(settings, rows, {count});
    uint32_t bytes = 8;
    run.Grow([&] {
      if (run.booster.sums_taken() == 0) bytes = 8;
      const Tally sum = run.Sum();
      for (const uint64_t x : sum.Counts(kSumsEntry)) {
        ASSERT_EQ(SignExtend(x, bytes), x) << variant;
      }
      widths.insert(bytes);
      bytes = run.booster.SumBytes(static_cast<double>(count),
                                   run.sites[0]->loss().value_or(0), sum);
    });
  }
  EXPECT_THAT(widths, ::testing::ElementsAre(5, 6, 7, 8));
}

TEST(TreesTest, ASumThatHasExceededItsBytesIsRefused) {
  TreeSites run(SettingsFor(0), DrawRows(1000, 0), {1000});
  run.Grow();
  run.booster.Restart();
  Tally sum = run.Sum();
  EXPECT_OK(run.booster.CheckTotals(sum));
  for (uint64_t& x : sum.entries()[kSumsEntry].words) x = SignExtend(x, 5);
  EXPECT_THAT(run.booster.CheckTotals(sum).message(), HasSubstr("changed"));
}

// Returns how many of the values are in each bin.
std::vector<int64_t> RowsByBin(const std::vector<float>& values,
                               const std::vector<float>& edges) {
  std::vector<int64_t> rows(edges.size() + 1);
  for (const float x : values) {
    ++rows[std::ranges::upper_bound(edges, x) - edges.begin()];
  }
  return rows;
}

TEST(TreesTest, BinsKeepToMinRows) {
  for (uint64_t seed = 0; seed < 200; ++seed) {
    Rng rng(seed, "", 0, "values");
    const TreeSettings settings = {
        .features = 1,
        .bins = 2 + static_cast<int>(rng.Below(60)),
        .min_rows = 2 + static_cast<int64_t>(rng.Below(20))};
    std::vector<float> values(30 + rng.Below(500));
    for (float& x : values) {  // Frequent values, single ones, and outliers.
      x = static_cast<float>(rng.Below(3) == 0
                                 ? static_cast<double>(rng.Below(5))
                                 : std::pow(rng.Normal(), 7));
    }
    const SortedFeatures site(
        {.rows = std::ssize(values), .features = 1, .dense = values.data()});
    EdgeFinder finder(settings);
    for (int sums = 0; finder.counts() > 0; ++sums) {
      ASSERT_LT(sums, 32);
      // Each range that is asked about is the half of one with enough rows.
      v1::TreeQuestion::Ranges whole = finder.question();
      whole.set_bits(std::min(whole.bits() + 1, 31));
      if (sums > 0) {
        ASSERT_GE(std::ranges::min(site.Count(whole).value()),
                  settings.min_rows);
      }
      ASSERT_OK(finder.Take(site.Count(finder.question()).value()));
    }
    const std::vector<float> edges = finder.EdgesOf(0);
    EXPECT_LT(std::ssize(edges), settings.bins);
    EXPECT_GE(std::ranges::min(RowsByBin(values, edges)), settings.min_rows);
    for (const float edge : edges) {
      if (edge == std::round(edge)) continue;
      EXPECT_EQ(std::ranges::count(values, edge), 0) << seed;
    }
  }
}

TEST(TreesTest, BinsAreAboutEqualWithoutAnyRange) {
  Rng rng(1, "", 0, "times");
  std::vector<float> times(20'000);
  for (float& x : times) x = static_cast<float>(1.7e9 + 3e7 * rng.Uniform());
  const TreeSettings settings = {.features = 1, .bins = 64};
  const SortedFeatures site(
      {.rows = std::ssize(times), .features = 1, .dense = times.data()});
  EdgeFinder finder(settings);
  while (finder.counts() > 0) {
    ASSERT_OK(finder.Take(site.Count(finder.question()).value()));
  }
  EXPECT_LT(std::ranges::max(RowsByBin(times, finder.EdgesOf(0))),
            1.5 * 20'000 / 64);
}

TreeSettings PrivateSettings(int classes) {
  TreeSettings settings = SettingsFor(classes);
  settings.privacy = {.ranges = {{-3, 3}, {-3e6, 3e6}, {0, 3}}};
  return settings;
}

TEST(TreesTest, OnePersonChangesThePrivateSumsByAtMostTheClippingNorm) {
  for (const int classes : {0, 2, 4}) {
    // The last 7 rows belong to one person, and a regression's are outliers.
    Examples<float> rows = DrawRows(107, classes);
    for (uint64_t row = 0; row < 107; ++row) {
      rows.unit.push_back(std::min<uint64_t>(row, 100));
      if (row >= 100 && classes == 0) rows.target[row] = row % 2 ? 3e38F : 1e4F;
    }
    TreeSites run(PrivateSettings(classes), rows, {107});
    TreeSite without(run.settings, run.parts[0].Slice(0, 100), {});
    run.Grow([&] {
      const auto all = run.Sum().Counts(kSumsEntry);
      const auto others =
          AnswerOf(without, run.booster).value().Counts(kSumsEntry);
      double square = 0;
      for (size_t i = 0; i < all.size(); ++i) {
        square += std::pow(static_cast<double>(all[i] - others[i]), 2);
      }
      EXPECT_LE(std::sqrt(square), kClippedUnits);
      EXPECT_GT(std::sqrt(square), kClippedUnits / 20);
    });
  }
}

TEST(TreesTest, APrivateSiteAnswersOnlyWithTheLeavesOfCompleteTrees) {
  TreeSites exact(SettingsFor(2), DrawRows(100, 2), {100});
  TreeSite site(PrivateSettings(2), exact.parts[0], exact.parts[0]);
  exact.Grow([&] { EXPECT_FALSE(AnswerOf(site, exact.booster).ok()); });
  EXPECT_EQ(site.Evaluate(nullptr).examples, 0);
}

TEST(TreesTest, AResumedBoosterGrowsTheSameTrees) {
  const Examples<float> rows = DrawRows(200, 2);
  TreeSites whole(SettingsFor(2), rows, {200});
  std::string saved;
  whole.Grow([&] {
    if (whole.booster.rounds() == 1) {
      saved = whole.booster.state().SerializeAsString();
    }
  });
  TreeSites resumed(SettingsFor(2), rows, {200});
  resumed.sites.swap(whole.sites);  // They are ahead of the checkpoint.
  EXPECT_FALSE(resumed.booster.Restore(saved.substr(1)));
  ASSERT_TRUE(resumed.booster.Restore(saved));
  resumed.Grow();
  EXPECT_EQ(resumed.booster.HistoryFrom(0), whole.booster.HistoryFrom(0));
}

TEST(TreesTest, DamagedForestsAreRefused) {
  TreeSites run(SettingsFor(2), DrawRows(200, 2), {200});
  const int64_t root = Forest::OffsetOf(run.settings, 1);
  const std::pair<int64_t, float> changes[] = {
      {0, 2},    {1, NAN},      {root, 0},       {root, 1},
      {root, 7}, {root + 1, 3}, {root + 1, 0.5}, {root + 4, 0}};
  for (const auto& [index, value] : changes) {
    std::vector<float> damaged = run.Grow();
    damaged[index] = value;
    EXPECT_FALSE(ForestToXgboost(run.settings, damaged, {}, {}).ok()) << index;
  }
}

}  // namespace
}  // namespace parley
