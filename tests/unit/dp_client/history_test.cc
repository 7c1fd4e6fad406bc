// A site's spent budget survives changes to its file, ledger and state folder.
#include "client/session/abandoned_ledgers.h"
#include "client/session/site.h"
#include "common/base/json.h"
#include "tests/unit/dp_client/dp_site.h"
#include "tools/cli/site/privacy_ledger.h"

namespace parley {
namespace {

// It holds one run of kRowDp, but not two.
constexpr char kOneRun[] = "max_epsilon: 3.5 ";

class DpLedgerHistory : public testing::Test {
 protected:
  // Starts a client as parley-client does, and trains a whole run. `file` and
  // `state` may be empty.
  absl::Status Play(const std::string& file, const std::string& state,
                    const std::string& name = "ann") {
    const TempFolder unused;
    DpSite site(unused, name);
    site.setup.run_id = ++runs_;
    site.setup.state_folder = state.empty() ? "" : Path(state);
    if (!file.empty()) {
      PARLEY_ASSIGN_OR_RETURN(site.setup.site, LoadSite(Path(file)));
      PARLEY_RETURN_IF_ERROR(
          AdoptAbandonedLedgers(Path(file), site.setup.site));
    }
    site.UseRows(DpRun(kRowDp), SomeRows());
    PARLEY_RETURN_IF_ERROR(site.Start(DpRun(kRowDp)));
    for (int round = 1; round <= 4; ++round) {
      PARLEY_RETURN_IF_ERROR(site.Train(round).status());
    }
    return absl::OkStatus();
  }

  // Returns the charged updates in `parley privacy ledger`.
  int64_t UpdatesInReceipt(const std::string& file, const std::string& state) {
    const std::string site_flag = "--site-file=" + Path(file);
    const std::string state_flag = "--dir=" + Path(state);
    std::vector<const char*> argv = {"ledger", "--json"};
    if (!file.empty()) argv.push_back(site_flag.c_str());
    if (!state.empty()) argv.push_back(state_flag.c_str());
    testing::internal::CaptureStdout();
    EXPECT_EQ(PrivacyLedger(static_cast<int>(argv.size()), argv.data()), 0);
    const Json json =
        Json::Parse(testing::internal::GetCapturedStdout()).value();
    double updates = 0;
    for (const Json& run : json.Find("runs")->items()) {
      updates += run.Find("updates")->AsDouble().value();
    }
    return static_cast<int64_t>(updates);
  }

  std::string Path(const std::string& name) const { return folder_.Path(name); }
  void Write(const std::string& name, const std::string& text) {
    std::filesystem::create_directories(
        std::filesystem::path(Path(name)).parent_path());
    folder_.Write(name, text);
  }
  void Move(const std::string& from, const std::string& to) {
    std::filesystem::create_directories(
        std::filesystem::path(Path(to)).parent_path());
    std::filesystem::rename(Path(from), Path(to));
  }
  static auto IsSpent() {
    return StatusIs(absl::StatusCode::kFailedPrecondition, "budget is spent");
  }

  TempFolder folder_;
  uint64_t runs_ = 0;
};

TEST_F(DpLedgerHistory, FollowsARenamedFileWithoutAStateFolder) {
  Write("a", kOneRun);
  ASSERT_OK(Play("a", ""));
  Move("a", "b");
  EXPECT_EQ(UpdatesInReceipt("b", ""), 4);
  EXPECT_THAT(Play("b", "new"), IsSpent());
  // The charges are not counted twice on the way back.
  Write("b", "max_epsilon: 9");
  ASSERT_OK(Play("b", ""));
  Move("b", "a");
  ASSERT_OK(Play("a", "new"));
  EXPECT_EQ(UpdatesInReceipt("a", ""), 12);
}

TEST_F(DpLedgerHistory, FollowsAMovedFileOrFolder) {
  Write("one/site", kOneRun);
  ASSERT_OK(Play("one/site", "state"));
  Move("one", "two");
  EXPECT_THAT(Play("two/site", "state"), IsSpent());
  Move("two/site", "three/site");
  EXPECT_EQ(UpdatesInReceipt("three/site", "state"), 4);
  EXPECT_THAT(Play("three/site", "state"), IsSpent());
  std::filesystem::remove_all(Path("two"));
  EXPECT_THAT(Play("three/../three/site", "state"), IsSpent());
  EXPECT_EQ(UpdatesInReceipt("", "state"), 4);
}

TEST_F(DpLedgerHistory, CountsRunsFromWhileThereWasNoLimit) {
  ASSERT_OK(Play("", "state"));
  Write("site", kOneRun);
  EXPECT_EQ(UpdatesInReceipt("site", "state"), 4);
  EXPECT_THAT(Play("site", "state", "renamed"), IsSpent());
  Write("site", "min_rows: 5");
  ASSERT_OK(Play("site", "", "renamed"));
  ASSERT_OK(Play("", "state", "renamed"));
  Write("site", "max_epsilon: 20");
  ASSERT_OK(Play("site", "state", "renamed"));
  EXPECT_EQ(UpdatesInReceipt("site", ""), 16);
}

TEST_F(DpLedgerHistory, FollowsAChangedLedgerSetting) {
  for (const std::string state : {"", "state"}) {
    const std::string file = "in" + state + "/site";
    Write(file, kOneRun);
    ASSERT_OK(Play(file, state));
    for (const char* ledger : {"ledger: 'x'", "ledger: 'y'", ""}) {
      Write(file, absl::StrCat(kOneRun, ledger));
      EXPECT_THAT(Play(file, state), IsSpent()) << ledger;
      EXPECT_EQ(UpdatesInReceipt(file, state), 4);
    }
  }
}

TEST_F(DpLedgerHistory, KeepsAReservation) {
  Write("a", "max_epsilon: 3");
  ASSERT_OK(Play("a", ""));
  Move("a", "b");
  EXPECT_THAT(Play("b", ""), IsSpent());
  const LedgerAccounts accounts = Ledger::Read(Path("b.ledger")).value();
  EXPECT_EQ(accounts.UsedEpsilon(accounts.budget()), 3);
}

TEST_F(DpLedgerHistory, KeepsTheSitesOfOneFolderApart) {
  ASSERT_OK(Play("", ".", "cy"));
  Write("a", kOneRun);
  Write("b", absl::StrCat(kOneRun, "ledger: 'other.ledger'"));
  Write("c", kOneRun);
  EXPECT_OK(Play("a", "state"));
  EXPECT_OK(Play("b", "state", "bob"));
  EXPECT_OK(Play("c", ""));
}

TEST_F(DpLedgerHistory, RefusesIfTheEarlierLedgerIsUnknown) {
  Write("one/site", kOneRun);
  ASSERT_OK(Play("one/site", "state"));
  Move("one/site", "two/site");
  Move("one", "archive");
  EXPECT_THAT(
      Play("two/site", "state"),
      StatusIs(absl::StatusCode::kDataLoss, "one/site.ledger is missing"));
  // This is the state folder as Parley 0.3 leaves it.
  std::filesystem::remove(Path("state/ann.ledger.link"));
  EXPECT_THAT(Play("two/site", "state"),
              StatusIs(absl::StatusCode::kDataLoss, "another privacy ledger"));
  Write("two/site", absl::StrCat(kOneRun, "ledger: '../archive/site.ledger'"));
  EXPECT_THAT(Play("two/site", "state"), IsSpent());
}

TEST_F(DpLedgerHistory, RefusesToCountRowsAsPersons) {
  ASSERT_OK(Play("", "state"));
  Write("site", "max_epsilon: 9 unit_column: 'id'");
  EXPECT_THAT(Play("site", "state"),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "did not protect each person"));
}

}  // namespace
}  // namespace parley
