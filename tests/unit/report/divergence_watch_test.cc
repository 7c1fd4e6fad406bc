#include "common/report/divergence_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <functional>
#include <limits>
#include <string>
#include <vector>

#include "common/base/random.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

using Curve = std::function<double(double round)>;

struct Watched {
  std::vector<int64_t> warned_in;  // The rounds that gave a warning.
  std::string verdict;
};

Watched Watch(int64_t rounds, const std::function<void(RoundReport&)>& fill,
              bool gossip = false) {
  v1::RunConfig config;
  if (gossip) config.mutable_gossip()->mutable_d_sgd();
  DivergenceWatch watch(config);
  Watched watched;
  for (int64_t round = 1; round <= rounds; ++round) {
    RoundReport report;
    report.round = round;
    fill(report);
    if (watch.Add(report)) watched.warned_in.push_back(round);
  }
  watched.verdict = watch.Verdict().value_or("");
  return watched;
}

double At(const Curve& curve, const RoundReport& report) {
  return curve(static_cast<double>(report.round));
}

Watched WatchLoss(int64_t rounds, const Curve& loss) {
  return Watch(rounds,
               [&](RoundReport& round) { round.train_loss = At(loss, round); });
}

TEST(DivergenceWatchTest, WarnsOnceOfALossThatStaysFarAboveTheFirst) {
  for (const double later : {2.5, std::numeric_limits<double>::quiet_NaN()}) {
    const Watched watched =
        WatchLoss(30, [&](double t) { return t == 1 ? 1 : later; });
    EXPECT_THAT(watched.warned_in, ElementsAre(11));
    EXPECT_THAT(watched.verdict, HasSubstr("from 1 in round 1"));
  }
}

TEST(DivergenceWatchTest, FindsALossThatRisesButStaysBelowTheFirst) {
  const Curve loss = [](double t) {
    return t == 1 ? 10 : t <= 20 ? 0.02 : 0.02 * std::pow(1.5, t - 20);
  };
  EXPECT_EQ(WatchLoss(25, loss).verdict, "");
  EXPECT_THAT(WatchLoss(26, loss).verdict, HasSubstr("0.02 in round 11"));
  EXPECT_THAT(WatchLoss(34, loss).warned_in, ElementsAre(31));
}

TEST(DivergenceWatchTest, FindsASteadyRiseInAShortRun) {
  const Curve loss = [](double t) {
    return t == 1 ? 10 : t <= 4 ? 2 : 2 * std::pow(1.4, t - 4);
  };
  EXPECT_EQ(WatchLoss(8, loss).verdict, "");
  EXPECT_THAT(WatchLoss(9, loss).verdict, HasSubstr("each of the last 5"));
  const Curve slow = [](double t) { return 10 * std::pow(1.1, t - 1); };
  EXPECT_THAT(WatchLoss(9, slow).verdict, HasSubstr("each of the last 5"));
}

TEST(DivergenceWatchTest, FindsAnExplosionInAShortRun) {
  EXPECT_THAT(WatchLoss(2, [](double t) { return std::pow(1e3, t); }).verdict,
              HasSubstr("to 1e+06"));
}

TEST(DivergenceWatchTest, GivesNoVerdictAfterARecovery) {
  const Watched watched =
      WatchLoss(40, [](double t) { return t > 1 && t < 20 ? 9 : 1 / t; });
  EXPECT_THAT(watched.warned_in, ElementsAre(11));
  EXPECT_EQ(watched.verdict, "");
}

TEST(DivergenceWatchTest, IgnoresHealthyCurves) {
  Rng rng(1, "", 0, "noise");
  for (const Curve& loss : std::vector<Curve>{
           [](double t) { return t == 1 ? 1 : 1.9; },
           // Small cohorts.
           [&](double t) { return (0.1 + 2 / t) * std::exp(rng.Normal() / 2); },
           // Server momentum.
           [](double t) {
             return std::pow(0.9, t) * (1.001 + std::cos(t / 4));
           },
           // Rounding errors after convergence.
           [](double t) { return t < 50 ? std::exp(-t) : 1e-12; },
           // A log-likelihood that levels off around 0.
           [](double t) { return 1 / t + 0.05 * std::sin(t / 9) - 0.01; }}) {
    for (const int rounds : {5, 15, 25, 35, 60, 500}) {
      const Watched watched = WatchLoss(rounds, loss);
      EXPECT_THAT(watched.warned_in, IsEmpty());
      EXPECT_EQ(watched.verdict, "");
    }
  }
}

TEST(DivergenceWatchTest, FindsALossThatHasBeenNegative) {
  EXPECT_NE(
      WatchLoss(30, [](double t) { return std::pow(1.2, t) - 3; }).verdict, "");
}

TEST(DivergenceWatchTest, AllowsAHigherLossAfterAClientHasJoined) {
  EXPECT_EQ(Watch(40,
                  [](RoundReport& round) {
                    round.clients = round.round < 20 ? 2 : 3;
                    round.train_loss = round.round < 20 ? 1 : 3;
                  })
                .verdict,
            "");
}

TEST(DivergenceWatchTest, JudgesEvaluationsUnlessTheyOverfitOrAreNoised) {
  const auto verdict = [](double later, bool trains, bool noised) {
    return Watch(20,
                 [&](RoundReport& round) {
                   if (trains) round.train_loss = 1;
                   if (noised) round.epsilon = 1;
                   round.held_out.loss = round.round == 1 ? 1 : later;
                 })
        .verdict;
  };
  EXPECT_EQ(verdict(8, true, false), "");
  EXPECT_THAT(verdict(8, false, false), HasSubstr("held-out loss"));
  EXPECT_THAT(verdict(30, true, false), HasSubstr("held-out loss"));
  EXPECT_EQ(verdict(30, false, true), "");
}

TEST(DivergenceWatchTest, FindsPeersThatDriftApartBeforeTheLossShowsIt) {
  for (const char* metric : {kConsensusDistance, kNeighbourDistance}) {
    const auto verdict = [&](const Curve& distance, const Curve& loss) {
      const auto fill = [&](RoundReport& round) {
        round.metrics[metric] = At(distance, round);
        round.train_loss = At(loss, round);
      };
      return Watch(16, fill, /*gossip=*/true).verdict;
    };
    const Curve geometric = [](double t) { return std::pow(1.5, t); };
    const Curve creeping = [](double t) { return 1 + t / 1000; };
    EXPECT_THAT(verdict(geometric, creeping), HasSubstr("drifting apart"));
    EXPECT_THAT(verdict(geometric, creeping), HasSubstr("ADAPT_THEN_COMBINE"));
    EXPECT_EQ(verdict([](double t) { return t * t; }, creeping), "");
    EXPECT_EQ(verdict(geometric, [](double t) { return 1 / t; }), "");
  }
}

}  // namespace
}  // namespace parley
