// `parley privacy ledger`.
#include "common/base/flags.h"
#include "common/base/json.h"
#include "tests/unit/dp_client/dp_site.h"
#include "tools/cli/site/privacy_ledger.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

std::string LedgerCommand(std::vector<std::string> words, int code = 0) {
  std::vector<const char*> argv = {"ledger"};
  for (const std::string& word : words) argv.push_back(word.c_str());
  testing::internal::CaptureStdout();
  testing::internal::CaptureStderr();
  EXPECT_EQ(PrivacyLedger(static_cast<int>(argv.size()), argv.data()), code);
  const std::string errors = testing::internal::GetCapturedStderr();
  return testing::internal::GetCapturedStdout() + errors;
}

TEST(DpReceipt, ExplainsARefusal) {
  TempFolder folder;
  DpSite site(folder);
  site.Limit(4);
  site.setup.submitted_by = "eve\nUsed nothing";
  site.UseRows(DpRun(kRowDp), SomeRows());
  ASSERT_OK(site.Start(DpRun(kRowDp)));
  for (int round = 1; round <= 3; ++round) ASSERT_OK(site.Train(round));
  site.setup.run = "second";
  ASSERT_FALSE(site.Start(DpRun(kRowDp)).ok());

  const std::string text = LedgerCommand({site.ledger});
  for (const char* const part :
       {"epsilon 4 at delta 1e-05 for each row", "Run run (id 0000000000000007",
        "3 of 4 planned updates", "Refused run second", "budget is spent"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
  EXPECT_THAT(text, testing::Not(HasSubstr("\nUsed nothing")));
  EXPECT_EQ(LedgerCommand({"--dir", folder.path()}), text);

  const std::string file =
      folder.Write("site", "max_epsilon: 5 ledger: 'ann.ledger'");
  ASSERT_OK_AND_ASSIGN(
      const Json json,
      Json::Parse(LedgerCommand({"--site-file", file, "--json"})));
  const double used = json.Find("used_epsilon")->AsDouble().value();
  const LedgerAccounts accounts = Ledger::Read(site.ledger).value();
  EXPECT_EQ(used, accounts.UsedEpsilon(accounts.budget()));
  EXPECT_EQ(json.Find("left_epsilon")->AsDouble(), 5 - used);
  const Json& run = json.Find("runs")->items().at(0);
  EXPECT_EQ(*run.Find("submitted_by")->AsString(), site.setup.submitted_by);
  EXPECT_LT(run.Find("epsilon")->AsDouble().value(), used);
  EXPECT_EQ(json.Find("refused")->items().size(), 1);
}

TEST(DpReceipt, TellsAnUnusedLedgerFromALostOne) {
  TempFolder folder;
  const std::string file = folder.Write("site", "max_epsilon: 5");
  EXPECT_THAT(LedgerCommand({"--site-file", file}), HasSubstr("100.0 %"));
  folder.Write("site.ledger.length", "");
  EXPECT_THAT(LedgerCommand({"--site-file", file}, 1), HasSubstr("is missing"));
  EXPECT_THAT(LedgerCommand({"--dir", folder.path()}, 1),
              HasSubstr("--site-file"));
  EXPECT_THAT(LedgerCommand({}, kExitUsage), HasSubstr("exactly one"));
}

}  // namespace
}  // namespace parley
