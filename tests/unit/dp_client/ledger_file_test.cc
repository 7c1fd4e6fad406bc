// The ledger's file through kills, damage, a full disk and other processes.
#include <sys/wait.h>
#include <unistd.h>

#include "tests/support/faulty_disk.h"
#include "tests/unit/dp_client/dp_site.h"

namespace parley {
namespace {

auto IsDamaged(const char* text) {
  return StatusIs(absl::StatusCode::kDataLoss, text);
}

class DpLedgerFile : public testing::Test {
 protected:
  DpLedgerFile() {
    site_.Limit(8);
    site_.UseRows(config_, SomeRows());
  }

  std::string Bytes() const { return folder_.Read("ann.ledger"); }
  void RemoveLengths() const {
    for (const auto& entry :
         std::filesystem::directory_iterator(folder_.path())) {
      if (entry.path().extension() == ".length") std::filesystem::remove(entry);
    }
  }

  const v1::RunConfig config_ = DpRun(kRowDp);
  TempFolder folder_;
  DpSite site_{folder_};
};

TEST_F(DpLedgerFile, IsCreatedForItsOwnerOnlyWithANewSecret) {
  const std::string seeded = Bytes();
  std::filesystem::remove(site_.ledger);
  ASSERT_OK(site_.Start(config_));
  using std::filesystem::perms;
  EXPECT_EQ(std::filesystem::status(site_.ledger).permissions(),
            perms::owner_read | perms::owner_write);
  EXPECT_EQ(Bytes().size(), 48);
  EXPECT_NE(Bytes(), seeded);
}

TEST_F(DpLedgerFile, EveryAnswerSurvivesAPowerFailure) {
  std::filesystem::remove(site_.ledger);
  FaultyDisk disk(folder_.path());
  for (int round = 1; round <= 4; ++round) {
    ASSERT_OK(site_.Start(config_));
    const Floats sent = FloatsOf(*site_.Train(round));
    disk.PowerFailure();
    EXPECT_EQ(site_.ChargedUpdates(), round);
    ASSERT_OK(site_.Start(config_));
    EXPECT_EQ(FloatsOf(*site_.Train(round)), sent);
  }
}

TEST_F(DpLedgerFile, KillAtAnyByteOfAChargeCostsItOnce) {
  ASSERT_OK(site_.Start(config_));
  ASSERT_OK(site_.Train(1));
  const size_t before = Bytes().size();
  const Floats sent = FloatsOf(*site_.Train(2));
  const std::string whole = Bytes();
  FaultyDisk disk(folder_.path());
  for (size_t size = before; size <= whole.size(); ++size) {
    RemoveLengths();
    folder_.Write("ann.ledger", whole.substr(0, size));
    ASSERT_OK(site_.Start(config_));
    ASSERT_EQ(site_.ChargedUpdates(), size == whole.size() ? 2 : 1);
    ASSERT_EQ(FloatsOf(*site_.Train(2)), sent);
    disk.PowerFailure();
    ASSERT_EQ(site_.ChargedUpdates(), 2);
  }
  folder_.Write("ann.ledger", whole + std::string(100, '\0'));
  ASSERT_OK(site_.Train(3));
  EXPECT_EQ(site_.ChargedUpdates(), 3);
}

TEST_F(DpLedgerFile, AnyChangedByteOrShorteningRefuses) {
  ASSERT_OK(site_.Start(config_));
  ASSERT_OK(site_.Train(1));
  ASSERT_OK(site_.Train(2));
  const std::string whole = Bytes();
  for (size_t at = 0; at < whole.size(); ++at) {
    std::string changed = whole;
    changed[at] ^= 0x10;
    for (const std::string& damaged : {changed, whole.substr(0, at)}) {
      folder_.Write("ann.ledger", damaged);
      ASSERT_THAT(site_.Start(config_), IsDamaged("Restore it")) << at;
      ASSERT_EQ(Bytes(), damaged);
    }
  }
}

TEST_F(DpLedgerFile, IsNotStartedAnewWhileThereIsEvidenceOfIt) {
  ASSERT_OK(site_.Start(config_));
  std::filesystem::remove(site_.ledger);
  EXPECT_THAT(site_.Train(1), IsDamaged("is missing"));
  SeedLedger(site_.ledger, "another");
  EXPECT_THAT(site_.Train(1), IsDamaged("was replaced"));
  std::filesystem::remove(site_.ledger);
  // The state folder has a copy of the length too.
  std::filesystem::remove(site_.ledger + ".length");
  EXPECT_THAT(site_.Start(config_), IsDamaged("is missing"));
  RemoveLengths();
  EXPECT_OK(site_.Start(config_));
}

TEST_F(DpLedgerFile, NothingIsSentIfTheChargeCannotBeStored) {
  site_.bench.trainer.reset();
  ASSERT_OK(site_.Start(DpRun("epsilon: 3")));
  const std::string before = Bytes();
  FaultyDisk disk(folder_.path());
  disk.SetRoom(30);
  EXPECT_TRUE(IsDiskFull(site_.Count("rows", 1).status()));
  disk.MakeRoom();
  // The sync fails after the record was written.
  int calls = 0;  // One opens the file, two write, and one syncs.
  disk.SetWatcher([&](const std::string&) {
    if (++calls == 4) disk.Fail("ledger", EIO);
  });
  EXPECT_FALSE(site_.Count("rows", 1).ok());
  EXPECT_EQ(Bytes(), before);
  disk.SetWatcher(nullptr);
  disk.Fail("", 0);
  EXPECT_OK(site_.Count("rows", 1));
}

TEST_F(DpLedgerFile, TaskWaitsForDiskSpace) {
  ASSERT_OK(site_.Start(config_));
  FaultyDisk disk(folder_.path());
  disk.SetRoom(0);
  int calls = 0;  // The first try opens the file and writes once.
  disk.SetWatcher([&](const std::string&) {
    if (++calls == 3) disk.MakeRoom();
  });
  EXPECT_OK(site_.Train(1));
  EXPECT_EQ(site_.ChargedUpdates(), 1);
}

TEST_F(DpLedgerFile, ProcessesShareOneBudget) {
  std::filesystem::remove(site_.ledger);
  site_.Limit(4);
  const v1::RunConfig config = DpRun("epsilon: 1 rows: 40");
  std::vector<pid_t> children;
  for (int i = 0; i < 3; ++i) {
    children.push_back(fork());
    ASSERT_GE(children.back(), 0);
    if (children.back() != 0) continue;
    site_.setup.run = absl::StrCat("run ", i);
    int sent = 0;
    absl::Status status;
    while (status.ok() || absl::StrContains(status.message(), "in progress")) {
      ++site_.setup.run_id;
      status = site_.Start(config);
      for (int round = 1; round <= 4 && status.ok(); ++round) {
        status = site_.Train(round).status();
        sent += status.ok();
      }
    }
    _exit(absl::StrContains(status.message(), "is spent") ? sent : 255);
  }
  int sent = 0;
  for (const pid_t child : children) {
    int status = 0;
    ASSERT_EQ(waitpid(child, &status, 0), child);
    ASSERT_TRUE(WIFEXITED(status));
    sent += WEXITSTATUS(status);
  }
  EXPECT_EQ(site_.ChargedUpdates(), sent);
  EXPECT_EQ(sent % 4, 0);  // No run was refused midway.
  const LedgerAccounts accounts = Ledger::Read(site_.ledger).value();
  EXPECT_LE(accounts.UsedEpsilon(accounts.budget()), 4);
  EXPECT_GT(accounts.UsedEpsilon(accounts.budget()), 3.7);
}

}  // namespace
}  // namespace parley
