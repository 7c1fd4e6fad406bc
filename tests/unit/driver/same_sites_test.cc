#include "common/report/same_sites.h"

#include <gmock/gmock.h>

#include <cmath>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/files/file_io.h"
#include "common/report/evaluations.h"
#include "common/report/metrics_log.h"
#include "common/report/round_ranking.h"
#include "server/observers/best_model.h"
#include "server/round/round_summary.h"
#include "server/run/metric_watch.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley::same_sites_test {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

struct Site {
  double loss;
  double rows = 100;
};
using Sites = std::map<std::string, Site>;

// Feeds the same rounds to the choice of the best round and to stop.patience.
struct Rounds {
  static v1::RunConfig Config(double fraction) {
    v1::RunConfig config;
    config.mutable_stop()->set_patience(3);
    config.mutable_cohort()->set_fraction(fraction);
    return config;
  }
  explicit Rounds(bool secure = false, double fraction = 1)
      : secure(secure), ranking(Config(fraction)), watch(Config(fraction)) {}

  // Each round takes a second.
  void Add(const Sites& sites, int times = 1) {
    for (int i = 0; i < times; ++i) {
      effect::ReportRound round;
      round.round.set_round(std::ssize(reports) + 1);
      round.registered = 4;
      double rows = 0;
      double sum = 0;
      for (const auto& [name, site] : sites) {
        v1::TaskOutcome& outcome = *round.round.add_outcomes();
        outcome.set_client(name);
        outcome.set_kind(v1::EVALUATE);
        outcome.set_counted(true);
        rows += site.rows;
        sum += site.rows * site.loss;
        if (secure) continue;
        outcome.set_weight(site.rows);
        if (!std::isnan(site.loss)) {
          (*outcome.mutable_scalars())["loss"] = site.loss;
        }
      }
      if (secure) {
        v1::TaskOutcome& total = *round.round.add_totals();
        total.set_kind(v1::EVALUATE);
        total.set_weight(rows);
        (*total.mutable_scalars())["loss"] = sum / rows;
      }
      reports.push_back(Summarize(round, static_cast<double>(reports.size())));
      ranking.Add(reports.back());
      watch.Add(reports.back());
    }
  }
  int64_t best() const { return ranking.best().round; }
  std::string Reached() const {
    v1::Stop stop;
    stop.set_loss(1);
    return watch.sites().Reached(stop, 1, {{"loss", 0}});
  }
  bool stops() const { return watch.OutOfPatience().has_value(); }

  const bool secure;
  RoundRanking ranking;
  MetricWatch watch;
  std::vector<RoundReport> reports;
};

TEST(SameSitesTest, SkipsRoundsWhileASiteIsAway) {
  for (const bool secure : {false, true}) {
    Rounds run(secure);
    for (const double hard : {9, 8, 7, 6, 5})
      run.Add({{"a", {1}}, {"b", {hard}}});
    run.Add({{"a", {0.5}}}, 4);
    EXPECT_EQ(run.best(), 5);
    EXPECT_FALSE(run.stops());
    EXPECT_FALSE(run.watch.sites().complete());
    run.Add({{"a", {1}}, {"b", {4}}});
    EXPECT_EQ(run.best(), 10);
    EXPECT_TRUE(run.watch.sites().complete());
    EXPECT_THAT(run.ranking.Caveat(), HasSubstr("left out (4)"));
    run.Add({{"a", {1}}, {"b", {4.5}}}, 3);
    EXPECT_TRUE(run.stops());
  }
}

TEST(SameSitesTest, ComparesTheRemainingSitesIfOneNeverReturns) {
  Rounds run;
  run.Add({{"a", {1}}, {"b", {9}}});
  run.Add({{"a", {2}}}, 4);  // Lower in total, but worse at a.
  EXPECT_EQ(run.best(), 1);
  EXPECT_TRUE(run.stops());
  run.Add({{"a", {0.5}}});
  EXPECT_EQ(run.best(), 6);
  EXPECT_THAT(run.ranking.Caveat(), HasSubstr("6 was evaluated without b"));
  run.Add({{"a", {0.5}}}, 55);
  EXPECT_FALSE(run.watch.sites().complete());
  run.Add({{"a", {0.5}}});
  EXPECT_TRUE(run.watch.sites().complete());
  EXPECT_THAT(run.Reached(), HasSubstr("1 of 2 sites"));
}

TEST(RoundRankingTest, DoesNotFollowALossThatRisesWithinTheNoise) {
  RoundRanking ranking(Rounds::Config(1));
  RoundReport report;
  report.held_out.measures["loss_dp_noise"] = 0.1;
  for (report.round = 1; report.round <= 9; ++report.round) {
    report.held_out.loss = 0.15 * static_cast<double>(report.round);
    ranking.Add(report);
  }
  EXPECT_EQ(ranking.best().round, 2);
}

TEST(SameSitesTest, ARoundWithoutAFiniteLossAtASiteIsWorse) {
  Rounds run;
  run.Add({{"a", {1}}, {"b", {NAN}}});
  EXPECT_EQ(run.best(), 0);
  run.Add({{"a", {1}}, {"b", {9}}});
  EXPECT_EQ(run.best(), 2);
  run.Add({{"a", {0.5}}, {"b", {NAN}}}, 20);
  EXPECT_EQ(run.best(), 2);
  EXPECT_TRUE(run.stops());
  EXPECT_EQ(run.Reached(), "");
  EXPECT_THAT(run.ranking.Caveat(), HasSubstr("were left out (20)"));
}

TEST(SameSitesTest, SoIsASampleWithANewClientWithoutAFiniteLoss) {
  Rounds run(/*secure=*/false, /*fraction=*/0.5);
  run.Add({{"a", {2}}, {"b", {2}}});
  run.Add({{"a", {1}}, {"c", {NAN}}});
  EXPECT_EQ(run.best(), 1);
}

TEST(SameSitesTest, StartsAgainIfASiteJoins) {
  for (const bool secure : {false, true}) {
    Rounds run(secure);
    run.Add({{"a", {1}}}, 3);
    run.Add({{"a", {1}}, {"b", {9}}}, 3);
    EXPECT_EQ(run.best(), 4);
    EXPECT_FALSE(run.stops());
    EXPECT_THAT(run.ranking.Caveat(), HasSubstr("before round 4"));
  }
}

TEST(SameSitesTest, LeavesOutASiteWhoseRowsHaveChanged) {
  for (const bool secure : {false, true}) {
    Rounds run(secure);
    run.Add({{"a", {1}}, {"b", {9}}});
    EXPECT_EQ(run.ranking.Caveat(), "");
    run.Add({{"a", {2}}, {"b", {1, 150}}});
    // A secure sum hides which site has changed.
    EXPECT_EQ(run.best(), secure ? 2 : 1);
    run.Add({{"a", {0.5}}, {"b", {20, 200}}});
    EXPECT_EQ(run.best(), 3);
  }
}

TEST(SameSitesTest, ComparesSamplesAtTheClientsThatTheyShare) {
  Rounds run(/*secure=*/false, /*fraction=*/0.5);
  run.Add({{"a", {1}}, {"b", {2}}});
  run.Add({{"b", {1.5}}, {"c", {9}}});
  EXPECT_EQ(run.best(), 2);
  run.Add({{"a", {0.1}}, {"d", {0.1}}});  // Shares no client.
  run.Add({{"a", {0.1}}, {"b", {1.6}}});
  EXPECT_EQ(run.best(), 2);
  EXPECT_TRUE(run.watch.sites().complete());
  EXPECT_THAT(run.Reached(), HasSubstr("sample"));
}

TEST(SameSitesTest, AResumedRunKnowsTheSitesOfItsBestRound) {
  for (const bool secure : {false, true}) {
    Rounds run(secure);
    run.Add({{"a", {1}}, {"b", {9}}}, 3);
    run.Add({{"a", {1}}}, 2);
    const std::string folder = TestFolder();
    const v1::RunConfig config = Rounds::Config(1);
    BestModel first(config, folder, 0);
    std::string lines;
    for (int i = 0; i < 4; ++i) {
      first.Take(run.reports[i]);
      absl::StrAppend(&lines, ToJsonLine(run.reports[i]), "\n");
    }
    ASSERT_OK(ReplaceFile(absl::StrCat(folder, "/", kMetricsFile), lines));
    ASSERT_OK(first.Write(first.best(),
                          *ParameterSpec::Create(DType::kFloat32, {{"w", {1}}}),
                          ParameterVector(DType::kFloat32, 1)));
    BestModel resumed(config, folder, 4);
    EXPECT_FALSE(resumed.Take(run.reports[4]));
    EXPECT_THAT(resumed.Caveat(),
                AllOf(HasSubstr("round 1"), HasSubstr("(2)")));
  }
}

}  // namespace
}  // namespace parley::same_sites_test
