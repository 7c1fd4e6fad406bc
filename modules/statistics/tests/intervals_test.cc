#include <cmath>

#include "gtest/gtest.h"
#include "modules/statistics/math/distributions.h"
#include "modules/statistics/math/score_intervals.h"

namespace parley {
namespace {

// From SciPy 1.10.1: 2 * norm.sf(x), 2 * t.sf(x, degrees), chi2.sf(x, degrees).
struct Recorded {
  double x, degrees, tail;
};
constexpr Recorded kTails[] = {
    {1.96, INFINITY, 0.049995790296441},  {10, INFINITY, 1.5239706048321e-23},
    {37, INFINITY, 1.1451142445048e-299}, {0, 5, 1},
    {1e-06, 30, 0.99999920873563},        {0.5, 1, 0.70483276469913},
    {1e+08, 1, 6.3661977236758e-09},      {2.5, 7, 0.040992218585753},
    {60, 100, 3.1376143191414e-80},       {1.7, 1e+06, 0.089131236490349},
    {1.96, 1e+06, 0.04999606758527},      {30, 1e+06, 1.2020094233664e-197},
    {0.01, 1e+08, 0.99202128739068},      {1.8, 4e+09, 0.07186063830117},
    {12, 4e+09, 3.5529688925428e-33},
};
constexpr Recorded kChiSquaredTails[] = {
    {3.84, 1, 0.050043521248705},        {1e-08, 1, 0.99992021154405},
    {1200, 1, 6.0995688148087e-263},     {0.5, 9, 0.99996956625884},
    {30, 2, 3.0590232050183e-07},        {900, 100, 6.9299165591198e-129},
    {990, 1000, 0.58294614635515},       {997000, 1e+06, 0.98312197887316},
    {1003000, 1e+06, 0.017016772933266}, {1020000, 1e+06, 3.8839118311895e-45},
    {99980000, 1e+08, 0.92135731620165}, {100030000, 1e+08, 0.016954364065125},
};

TEST(DistributionsTest, TwoSidedTailsMatchScipy) {
  for (const auto& [t, degrees, tail] : kTails) {
    EXPECT_NEAR(TwoSidedTail(t, degrees) / tail, 1, 1e-7)
        << t << " " << degrees;
    EXPECT_EQ(TwoSidedTail(-t, degrees), TwoSidedTail(t, degrees));
  }
}

TEST(DistributionsTest, CriticalValuesMatchScipy) {
  for (const auto& [t, degrees, tail] : kTails) {
    if (t < 0.01) continue;
    EXPECT_NEAR(CriticalValue(tail, degrees) / t, 1, 1e-7)
        << t << " " << degrees;
  }
}

TEST(DistributionsTest, CriticalValuesMatchTablesAndClosedForms) {
  // Abramowitz and Stegun, table 26.10.
  EXPECT_NEAR(CriticalValue(0.05, 10), 2.228, 5e-4);
  EXPECT_NEAR(CriticalValue(0.05, 120), 1.980, 5e-4);
  EXPECT_NEAR(CriticalValue(0.01, 5), 4.032, 5e-4);
  // One and two degrees of freedom have closed forms.
  for (const double p : {0.8, 0.95}) {
    EXPECT_NEAR(CriticalValue(1 - p, 1), std::tan(p * M_PI / 2), 1e-12);
    EXPECT_NEAR(CriticalValue(1 - p, 2), p * std::sqrt(2 / (1 - p * p)), 1e-12);
  }
}

TEST(DistributionsTest, ChiSquaredTailsMatchScipy) {
  for (const auto& [x, degrees, tail] : kChiSquaredTails) {
    EXPECT_NEAR(ChiSquaredTail(x, degrees) / tail, 1, 1e-7)
        << x << " " << degrees;
  }
}

// A term whose standard error is 0 has one of these statistics.
TEST(DistributionsTest, TakesStatisticsThatAreNotFinite) {
  for (const double degrees : {5.0, double{INFINITY}}) {
    EXPECT_EQ(TwoSidedTail(INFINITY, degrees), 0);
    EXPECT_TRUE(std::isnan(TwoSidedTail(NAN, degrees)));
  }
}

TEST(ScoreIntervalsTest, PerfectScoresKeepTheirUncertainty) {
  const double z2 = 3.841458820694124;
  EXPECT_NEAR(AccuracyInterval(1, 20).low, 20 / (20 + z2), 1e-12);
  EXPECT_EQ(AccuracyInterval(1, 20).high, 1);
  EXPECT_EQ(AccuracyInterval(0, 20).low, 0);
  // For a single pair, the AUC is a proportion of one trial.
  EXPECT_NEAR(AucInterval(1, 1, 1).low, 1 / (1 + z2), 1e-12);
}

// chi2.ppf(0.975, 1) is 5.02388618731, and chi2.ppf(0.025, 1) 0.000982069117.
TEST(ScoreIntervalsTest, RmseOfOneRow) {
  EXPECT_NEAR(RmseInterval(2, 1).low, 2 / std::sqrt(5.02388618731), 1e-9);
  EXPECT_NEAR(RmseInterval(2, 1).high, 2 / std::sqrt(0.000982069117), 1e-6);
}

}  // namespace
}  // namespace parley
