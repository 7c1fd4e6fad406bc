// How the budgets of a site and of its data sets combine.
#include <filesystem>
#include <fstream>
#include <string>

#include "client/session/abandoned_ledgers.h"
#include "client/session/site.h"
#include "modules/tables/client/dataset_offers.h"
#include "modules/tables/client/datasets.h"
#include "modules/tables/client/load_datasets.h"
#include "tests/unit/dp_client/dp_site.h"

namespace parley::dataset_budget_test {
namespace {

using ::testing::HasSubstr;

std::string Dataset(const std::string& name, const std::string& limits) {
  return absl::StrCat("dataset { name: '", name,
                      "' data: 'text:site.textproto' limits { ", limits,
                      " } }\n");
}

class DatasetBudget : public testing::Test {
 protected:
  absl::Status Configure(const std::string& text) {
    std::ofstream(file_) << text;
    PARLEY_ASSIGN_OR_RETURN(limits_, LoadSite(file_));
    return OpenDatasets(file_, limits_);
  }
  absl::Status Start(const std::string& dataset) {
    const v1::RunConfig config =
        DpRun(kRowDp, {"data.dataset='" + dataset + "'"});
    site_.setup.site = DataForRun(limits_, "", config)->site;
    site_.UseRows(config, SomeRows());
    return site_.Start(config);
  }
  // Plays runs of epsilon 3 until one is refused, and returns their number.
  int Spend(const std::string& dataset, int most = 9) {
    for (int runs = 0; runs < most; ++runs) {
      ++site_.setup.run_id;
      refusal_ = Start(dataset);
      if (!refusal_.ok()) return runs;
      for (int round = 1; round <= 4; ++round) EXPECT_OK(site_.Train(round));
    }
    return most;
  }
  int64_t UpdatesIn(const std::string& suffix) const {
    const LedgerAccounts read = Ledger::Read(file_ + suffix).value();
    int64_t updates = 0;
    for (const auto& account : read.accounts()) updates += account.sent.updates;
    return updates;
  }

  TempFolder folder_, state_;
  const std::string file_ = folder_.Path("site.textproto");
  v1::Site limits_;
  DpSite site_{state_};
  absl::Status refusal_;
};

// A budget of 8 holds four such runs, and one of 3 holds one.
TEST_F(DatasetBudget, EveryRunIsChargedToBoth) {
  ASSERT_OK(Configure("max_epsilon: 8 " + Dataset("a", "max_epsilon: 3") +
                      Dataset("b", "max_epsilon: 8") + Dataset("c", "")));
  EXPECT_EQ(Spend("a"), 1);
  EXPECT_THAT(refusal_.message(), HasSubstr("for the data set \"a\""));
  EXPECT_TRUE(IsOverLimit(refusal_));
  EXPECT_EQ(Spend("c", 1), 1);
  EXPECT_EQ(Spend("b"), 2);
  EXPECT_THAT(std::string(refusal_.message()),
              testing::StartsWith("this site's privacy"));
  EXPECT_EQ(UpdatesIn(".a.ledger"), 4);
  EXPECT_EQ(UpdatesIn(".b.ledger"), 8);
  EXPECT_EQ(UpdatesIn(".ledger"), 16);
}

TEST_F(DatasetBudget, DatasetsMayShareALedger) {
  const std::string limits = "max_epsilon: 8 ledger: 'both.ledger'";
  ASSERT_OK(Configure(Dataset("a", limits) + Dataset("b", limits)));
  EXPECT_EQ(Spend("a", 3), 3);
  EXPECT_EQ(Spend("b"), 1);
}

TEST_F(DatasetBudget, ALaterBudgetCountsEarlierRuns) {
  ASSERT_OK(Configure(Dataset("a", "") + Dataset("b", "")));
  EXPECT_EQ(Spend("a", 1) + Spend("b", 1), 2);
  ASSERT_OK(Configure("max_epsilon: 20 " + Dataset("a", "max_epsilon: 4") +
                      Dataset("b", "")));
  EXPECT_EQ(Spend("a"), 0);
  EXPECT_EQ(UpdatesIn(".a.ledger"), 4);
  EXPECT_EQ(UpdatesIn(".ledger"), 8);
}

TEST_F(DatasetBudget, ARepeatIsFreeAndCompletesTheSitesLedger) {
  site_.setup.state_folder.clear();
  ASSERT_OK(Configure(Dataset("a", "max_epsilon: 3")));
  ASSERT_OK(Start("a"));
  const Floats first = FloatsOf(site_.Train(1).value());
  ASSERT_OK(Configure("max_epsilon: 8 " + Dataset("a", "max_epsilon: 3")));
  for (int restart = 0; restart < 2; ++restart) {
    ASSERT_OK(Start("a"));
    EXPECT_EQ(FloatsOf(site_.Train(1).value()), first);
    EXPECT_EQ(UpdatesIn(".a.ledger"), 1);
    EXPECT_EQ(UpdatesIn(".ledger"), 1);
  }
}

TEST_F(DatasetBudget, RenamingDoesNotRenewTheBudget) {
  ASSERT_OK(Configure(Dataset("a", "max_epsilon: 3")));
  EXPECT_EQ(Spend("a"), 1);
  EXPECT_OK(Configure(Dataset("a", "max_epsilon: 3") +
                      Dataset("b", "max_epsilon: 3")));
  // Another site's file in the folder does not take the ledger over.
  std::ofstream(folder_.Path("other")) << "max_epsilon: 1";
  EXPECT_THAT(FindAbandonedLedgers(folder_.Path("other"),
                                   *LoadSite(folder_.Path("other"))),
              testing::IsEmpty());
  EXPECT_THAT(Configure(Dataset("b", "max_epsilon: 3")).message(),
              HasSubstr("would start anew"));
  ASSERT_OK(Configure(
      Dataset("b", "max_epsilon: 3 ledger: 'site.textproto.a.ledger'")));
  EXPECT_EQ(Spend("b"), 0);
}

}  // namespace
}  // namespace parley::dataset_budget_test
