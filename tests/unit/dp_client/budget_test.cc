// Which runs a site's budget admits, and what they cost.
#include <cmath>
#include <numbers>

#include "client/session/site.h"
#include "tests/unit/dp_client/dp_site.h"

namespace parley {
namespace {

auto IsRefusedWith(const char* text) {
  return StatusIs(absl::StatusCode::kFailedPrecondition, text);
}

class DpBudget : public testing::Test {
 protected:
  // Starts another run.
  absl::Status Begin(const v1::RunConfig& config) {
    ++site_.setup.run_id;
    const bool rows = config.privacy().dp().unit() == v1::Dp::ROW;
    site_.UseRows(DpRun(rows ? kRowDp : kClientDp), SomeRows());
    return site_.Start(config);
  }
  absl::Status Play(const v1::RunConfig& config) {
    PARLEY_RETURN_IF_ERROR(Begin(config));
    for (int round = 1; round <= config.stop().rounds(); ++round) {
      PARLEY_RETURN_IF_ERROR(site_.Train(round).status());
    }
    return absl::OkStatus();
  }
  absl::Status Survey(const v1::RunConfig& config) {
    ++site_.setup.run_id;
    site_.bench.trainer.reset();
    PARLEY_RETURN_IF_ERROR(site_.Start(config));
    return site_.Count("rows", 1).status();
  }

  // Answers the survey of a coordinator that composes, and completes `config`
  // as that coordinator would.
  absl::Status ComposedSurvey(v1::RunConfig& config, int64_t rows) {
    ++site_.setup.run_id;
    PARLEY_ASSIGN_OR_RETURN(site_.privacy.dp, DpClient::Create(site_.setup));
    DpClient& client = *site_.privacy.dp;
    PARLEY_RETURN_IF_ERROR(client.ConfigureComposedSurvey(config));
    v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
    dp.set_rows(rows);
    dp.set_compose_survey(true);
    if (client.RenyiOrder() > 0) dp.add_renyi_orders(client.RenyiOrder());
    return site_.Count("rows", 1).status();
  }

  LedgerAccounts Accounts() const { return Ledger::Read(site_.ledger).value(); }
  double Used() const { return Accounts().UsedEpsilon(Accounts().budget()); }
  // Canonne, Kamath and Steinke 2020, Proposition 12.
  double EpsilonOf(double divergence) const {
    const double order = Accounts().order();
    return divergence + std::log(1 - 1 / order) -
           std::log(1e-5 * order) / (order - 1);
  }
  // Of steps without sampling.
  double Divergence(const v1::RunConfig& config, int steps) const {
    return steps * Accounts().order() /
           (2 * std::pow(PlanDp(config)->noise_multiplier, 2));
  }

  TempFolder folder_;
  DpSite site_{folder_};
};

TEST_F(DpBudget, AdmitsRunsUntilTheirDivergencesFillIt) {
  site_.Limit(8);
  int runs = 0;
  absl::Status status;
  while ((status = Play(DpRun(kRowDp))).ok()) ++runs;
  // Plain addition would admit two.
  EXPECT_EQ(runs, 4);
  EXPECT_EQ(site_.ChargedUpdates(), 16);
  EXPECT_NEAR(Used(), EpsilonOf(Divergence(DpRun(kRowDp), 16)), 1e-9);
  EXPECT_LE(Used(), 8);
  EXPECT_THAT(status, IsRefusedWith("this site's privacy budget is spent"));
  EXPECT_THAT(status.message(),
              testing::HasSubstr("`parley privacy ledger " + site_.ledger));
  EXPECT_TRUE(IsOverLimit(status));
  EXPECT_EQ(Accounts().refusals().at(0).refusal().run().submitted_by(), "bob");
  EXPECT_THAT(Survey(DpRun("epsilon: 3")), IsRefusedWith("is spent"));
  EXPECT_OK(Play(DpRun("epsilon: 1 rows: 40")));
}

TEST_F(DpBudget, OneRunMayUseAllOfIt) {
  site_.Limit(3);
  EXPECT_THAT(Begin(DpRun("epsilon: 3.01 rows: 40")), IsRefusedWith("exceeds"));
  EXPECT_THAT(Begin(DpRun("epsilon: 3 rows: 40 delta: 2e-5")),
              IsRefusedWith("exceeds"));
  ASSERT_OK(Begin(DpRun(kRowDp)));
  ASSERT_OK(site_.Train(1));
  EXPECT_EQ(Used(), 3);
  ASSERT_OK(site_.Start(DpRun(kRowDp)));
  for (int round = 2; round <= 4; ++round) ASSERT_OK(site_.Train(round));
  EXPECT_THAT(site_.Train(5), IsRefusedWith("is spent"));
  EXPECT_THAT(site_.Configure(DpRun(kRowDp, {"stop.rounds=5"})),
              IsRefusedWith("is spent"));
  EXPECT_THAT(Begin(DpRun("epsilon: 0.01 rows: 40")), IsRefusedWith("spent"));

  site_.Limit(7);
  EXPECT_THAT(Begin(DpRun(kRowDp)), IsRefusedWith("all of that delta"));
  site_.setup.site.set_delta(2e-5);
  ASSERT_OK(Play(DpRun(kRowDp)));
  EXPECT_NEAR(Used(), 3 + EpsilonOf(Divergence(DpRun(kRowDp), 4)), 1e-9);
}

TEST_F(DpBudget, OneRunAndItsSurveyMayUseAllOfIt) {
  site_.Limit(3);
  EXPECT_THAT(Survey(DpRun("epsilon: 3.5")), IsRefusedWith("exceeds"));
  v1::RunConfig config = DpRun("epsilon: 3", {"local.sgd.batch_size=4"});
  ASSERT_OK(Survey(config));
  EXPECT_NEAR(Used(), 0.15, 1e-12);
  config.mutable_privacy()->mutable_dp()->set_rows(40);
  // The rounds cannot claim that there was no survey.
  v1::RunConfig lie = config;
  lie.mutable_privacy()->mutable_dp()->set_survey_share(0);
  EXPECT_THAT(Begin(lie), IsRefusedWith("is spent"));
  ASSERT_OK(Play(config));
  EXPECT_NEAR(Used(), 3, 1e-12);
  EXPECT_THAT(Survey(DpRun("epsilon: 3")), IsRefusedWith("is spent"));
}

TEST_F(DpBudget, RoundsChooseTheOrderAfterTheFirstSurvey) {
  site_.Limit(8);
  ASSERT_OK(Survey(DpRun("epsilon: 3")));
  EXPECT_EQ(Accounts().order(), 0);
  ASSERT_OK(Play(DpRun(kRowDp)));
  const int order = Accounts().order();
  EXPECT_GE(order, 2);
  ASSERT_OK(Survey(DpRun("epsilon: 3")));
  ASSERT_OK(Play(DpRun("epsilon: 0.1 rows: 40")));
  EXPECT_EQ(Accounts().order(), order);
  EXPECT_LT(Used(), 5);
}

TEST_F(DpBudget, ChargesWhatRanIfTheSettingsChangeUnderOneId) {
  site_.Limit(8);
  const v1::RunConfig strict = DpRun("epsilon: 1 rows: 40");
  const v1::RunConfig loose = DpRun("epsilon: 6 rows: 40");
  ASSERT_OK(Begin(strict));
  ASSERT_OK(site_.Train(1));
  EXPECT_THAT(site_.Configure(DpRun("epsilon: 20 rows: 40")),
              IsRefusedWith("is spent"));
  EXPECT_THAT(site_.Train(2), IsRefusedWith("does not allow"));
  ASSERT_OK(site_.Configure(loose));
  for (int round = 2; round <= 4; ++round) ASSERT_OK(site_.Train(round));
  EXPECT_THAT(site_.Train(5), IsRefusedWith("all the updates"));
  EXPECT_NEAR(Used(), EpsilonOf(Divergence(strict, 1) + Divergence(loose, 3)),
              1e-9);
}

TEST_F(DpBudget, RoundsFitIfTheirSurveyWasAdmitted) {
  site_.Limit(4);
  int runs = 0;
  for (const char* unit :
       {"", "patient", "", "patient", "", "", "", "", "", ""}) {
    v1::RunConfig config = DpRun("epsilon: 1.2 survey_share: 0.25",
                                 {"local.sgd={batch_size: 4 steps: 3}"});
    config.mutable_privacy()->mutable_dp()->set_unit_column(unit);
    const double before = runs == 0 ? 0 : Used();
    if (!ComposedSurvey(config, 20000).ok()) {
      EXPECT_EQ(Used(), before);
      continue;
    }
    ASSERT_OK(Play(config));
    ++runs;
  }
  EXPECT_THAT(runs, testing::AllOf(testing::Ge(4), testing::Lt(10)));
  EXPECT_LE(Used(), 4);
}

TEST_F(DpBudget, AComposedSurveyReservesItsWholeRunOnce) {
  site_.Limit(3);
  v1::RunConfig config =
      DpRun("epsilon: 3", {"local.sgd={batch_size: 4 steps: 3}"});
  ASSERT_OK(ComposedSurvey(config, 20000));
  EXPECT_EQ(Used(), 3);
  v1::RunConfig lie = config;
  lie.mutable_privacy()->mutable_dp()->set_epsilon(3.1);
  EXPECT_THAT(Play(lie), IsRefusedWith("is spent"));
  ASSERT_OK(Play(config));
  EXPECT_EQ(Used(), 3);
  config.mutable_stop()->set_rounds(8);
  EXPECT_THAT(site_.Configure(config), IsRefusedWith("is spent"));
}

TEST_F(DpBudget, ComposedRoundsWithoutTheirSurveyCostTheWholeEpsilon) {
  site_.Limit(2.9);
  v1::RunConfig config =
      DpRun("epsilon: 3 survey_share: 0.25 compose_survey: true");
  config.mutable_privacy()->mutable_dp()->set_rows(40);
  config.mutable_data()->set_by_name(true);
  EXPECT_THAT(Begin(config), IsRefusedWith("exceeds"));
}

TEST_F(DpBudget, SetsAPlanAsideWhileItsRunIsInProgress) {
  site_.Limit(4);
  DpSite other(folder_);
  other.setup = site_.setup;
  other.setup.run = "other";
  other.UseRows(DpRun(kRowDp), SomeRows());
  ASSERT_OK(Begin(DpRun(kRowDp)));
  ASSERT_OK(site_.Train(1));
  EXPECT_THAT(other.Start(DpRun(kRowDp)), IsRefusedWith("in progress"));
  site_.privacy.dp.reset();
  EXPECT_OK(other.Start(DpRun(kRowDp)));
}

TEST_F(DpBudget, ChecksEachChargeOfConcurrentRuns) {
  site_.Limit(4);
  DpSite other(folder_);
  other.setup = site_.setup;
  other.setup.run = "other";
  other.UseRows(DpRun(kRowDp), SomeRows());
  ASSERT_OK(Begin(DpRun(kRowDp)));
  site_.privacy.dp->ReleaseBudget();  // As a client of Parley 0.3.
  ASSERT_OK(other.Start(DpRun(kRowDp)));
  ASSERT_OK(site_.Train(1));
  for (int round = 1; round <= 4; ++round) ASSERT_OK(other.Train(round));
  EXPECT_THAT(site_.Train(2), IsRefusedWith("site's privacy budget is spent"));
  EXPECT_LE(Used(), 4);
}

TEST_F(DpBudget, ClientUpdateHasTwiceTheSensitivityForARow) {
  site_.Limit(3);
  EXPECT_THAT(Begin(DpRun(kClientDp)), IsRefusedWith("for each row"));
  site_.Limit(8);
  ASSERT_OK(Play(DpRun(kClientDp)));
  EXPECT_NEAR(Used(), EpsilonOf(4 * Divergence(DpRun(kClientDp), 4)), 1e-9);
}

// Removing a row may turn its person's clipped gradient around.
TEST_F(DpBudget, PersonsRunCoversARowThatChangesItsPerson) {
  site_.Limit(8);
  v1::RunConfig config =
      DpRun("epsilon: 1 rows: 40", {"local.sgd.batch_size=4"});
  config.mutable_privacy()->mutable_dp()->set_unit_column("patient");
  ASSERT_OK(Play(config));
  const DpPlan plan = PlanDp(config).value();
  const double z = plan.noise_multiplier, order = Accounts().order();
  const auto density = [&](double x, double gradient) {
    const auto normal = [z](double y) {
      return std::exp(-y * y / (2 * z * z)) / z /
             std::sqrt(2 * std::numbers::pi);
    };
    return 0.9 * normal(x) + 0.1 * normal(x - gradient);
  };
  double moment = 0;
  for (double x = -25; x < 25; x += 0.001) {
    moment += 0.001 * density(x, -1) *
              std::pow(density(x, 1) / density(x, -1), order);
  }
  const double steps = 4.0 * static_cast<double>(plan.steps);
  EXPECT_GT(Used(), EpsilonOf(steps * std::log(moment) / (order - 1)));
}

TEST_F(DpBudget, KeepsItsUnit) {
  site_.Limit(8);
  site_.setup.site.set_unit_column("patient");
  EXPECT_THAT(Begin(DpRun(kRowDp)), IsRefusedWith("for each person"));
  site_.setup.site.clear_unit_column();
  ASSERT_OK(Play(DpRun(kRowDp)));
  site_.setup.site.set_unit_column("patient");
  EXPECT_THAT(Begin(DpRun(kClientDp)), IsRefusedWith("was kept for"));
  EXPECT_EQ(Accounts().budget().unit_column(), "");
}

TEST_F(DpBudget, NeedsAFile) {
  site_.setup.site.set_max_epsilon(3);
  site_.setup.state_folder.clear();
  EXPECT_THAT(Begin(DpRun(kRowDp)), IsRefusedWith("no ledger file"));
}

}  // namespace
}  // namespace parley
