#include "server/host/queue_folder.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"
#include "common/config/run_text.h"
#include "common/setup/load.h"
#include "server/host/run_removal.h"
#include "server/run/run_files.h"
#include "server/store/run_store.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr char kRun[] =
    "model { custom { name: 'm' spec { tensors { name: 'w' shape: 3 } } } }\n"
    "start { zeros {} } cohort { min: 1 } stop { rounds: 1 }";

class QueueFolderTest : public ::testing::Test {
 protected:
  QueueFolderTest() {
    const auto* info = ::testing::UnitTest::GetInstance()->current_test_info();
    path_ = std::filesystem::path(::testing::TempDir()) /
            (std::string("parley_queue_") + info->name());
    std::filesystem::remove_all(path_);
  }
  ~QueueFolderTest() override { std::filesystem::remove_all(path_); }

  static WrittenRun Run(const std::string& name) {
    return *LoadWrittenText(kRun, "/" + name + ".textproto");
  }
  static std::vector<std::string> NamesOf(
      const std::vector<v1::RunConfig>& runs) {
    std::vector<std::string> names;
    for (const v1::RunConfig& run : runs) names.push_back(run.name());
    return names;
  }

  std::string Queue() const {
    std::ifstream file(path_ / "queue");
    return {std::istreambuf_iterator<char>(file), {}};
  }

  std::filesystem::path path_;
};

TEST_F(QueueFolderTest, KeepsRunsInTheirOrder) {
  {
    ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
    ASSERT_OK_AND_ASSIGN(const auto none, folder->Unfinished());
    EXPECT_THAT(none, IsEmpty());
    std::vector<std::string> names;
    for (const char* name : {"b", "a", "b"}) {
      WrittenRun run = Run(name);
      ASSERT_OK(folder->Add(&run));
      names.push_back(run.config.name());
    }
    EXPECT_THAT(names, ElementsAre("b-1", "a-1", "b-2"));
    ASSERT_OK(folder->Save(names));
    EXPECT_THAT(QueueFolder::Open(path_),
                StatusIs(absl::StatusCode::kFailedPrecondition, "another"));
  }
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  ASSERT_OK_AND_ASSIGN(auto runs, folder->Unfinished());
  EXPECT_THAT(NamesOf(runs), ElementsAre("b-1", "a-1", "b-2"));
  EXPECT_EQ(PrintRun(runs[1]).find("name: \"a-1\""), 0);
  std::ifstream written(path_ / "b-2" / "written.textproto");
  EXPECT_EQ(std::string(std::istreambuf_iterator<char>(written), {}),
            absl::StrCat(kRun, "\nname: \"b-2\"\n"));

  v1::RunStatus status;
  status.set_run("a-1");
  status.set_state(v1::STOPPED);
  ASSERT_OK(folder->WriteEnd(status));
  std::ofstream(path_ / "b-1" / "run.textproto") << "what";
  ASSERT_OK_AND_ASSIGN(runs, folder->Unfinished());
  EXPECT_THAT(NamesOf(runs), ElementsAre("b-2"));
  // A run that cannot be read now stays in the queue.
  ASSERT_OK(folder->Save(NamesOf(runs)));
  EXPECT_EQ(Queue(), "b-1\nb-2\n");
}

TEST_F(QueueFolderTest, UnreadableQueueDoesNotEndItsRuns) {
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  WrittenRun run = Run("a");
  ASSERT_OK(folder->Add(&run));
  ASSERT_OK(ReplaceFile(path_ / "a-1" / "metrics.jsonl", ""));
  ASSERT_OK(folder->Save({}));
  EXPECT_TRUE(HasLeftQueue(path_ / "a-1"));
  ASSERT_OK(folder->Save({"a-1"}));
  rlimit files = {};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &files), 0);
  const rlimit none = {0, files.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &none), 0);
  const bool has_left = HasLeftQueue(path_ / "a-1");
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &files), 0);
  EXPECT_FALSE(has_left);
}

TEST_F(QueueFolderTest, ListsARunThatHasOnlyItsSubmittedFile) {
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  WrittenRun run = Run("a");
  ASSERT_OK(folder->Add(&run));
  v1::RunStatus status;
  status.set_run("a-1");
  status.set_state(v1::FINISHED);
  ASSERT_OK(folder->WriteEnd(status));
  for (const char* file : {"run.textproto", "submit_time"}) {
    ASSERT_TRUE(std::filesystem::remove(path_ / "a-1" / file));
  }
  ASSERT_OK_AND_ASSIGN(const auto ended, EndedRuns(path_, 10));
  ASSERT_EQ(ended.size(), 1);
  EXPECT_EQ(ended[0].state(), v1::FINISHED);
}

TEST_F(QueueFolderTest, RemembersWhoSubmittedARun) {
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  WrittenRun run = Run("a");
  ASSERT_OK(folder->Add(&run, "anna"));
  EXPECT_EQ(folder->SubmitterOf("a-1"), "anna");
  run = Run("b");  // as by a client without a certificate, or to Parley 0.1
  ASSERT_OK(folder->Add(&run));
  EXPECT_EQ(folder->SubmitterOf("b-1"), "");
  folder->Drop("a-1");
  EXPECT_FALSE(std::filesystem::exists(path_ / "a-1"));
}

TEST_F(QueueFolderTest, AFullDiskPromisesNothingAndForgetsNothing) {
  std::filesystem::create_directory(path_);
  FaultyDisk disk(path_);
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  WrittenRun run = Run("a");
  ASSERT_OK(folder->Add(&run));
  ASSERT_OK(folder->Save({"a-1"}));
  disk.SetRoom(3);
  run = Run("b");
  EXPECT_TRUE(IsDiskFull(folder->Add(&run)));
  EXPECT_FALSE(std::filesystem::exists(path_ / "b-1"));
  EXPECT_OK(folder->Save({"a-1"}));  // as it is
  EXPECT_TRUE(IsDiskFull(folder->Save({"a-1", "b-1"})));
  EXPECT_EQ(Queue(), "a-1\n");
}

TEST_F(QueueFolderTest, AnAcceptedRunOutlivesAPowerFailure) {
  std::filesystem::create_directory(path_);
  FaultyDisk disk(path_);
  {
    ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
    WrittenRun run = Run("a");
    ASSERT_OK(folder->Add(&run));
    ASSERT_OK(folder->Save({"a-1"}));
  }
  disk.PowerFailure();
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  ASSERT_OK_AND_ASSIGN(const auto runs, folder->Unfinished());
  EXPECT_THAT(NamesOf(runs), ElementsAre("a-1"));
}

TEST_F(QueueFolderTest, CompletesARunThatEndedWithItsCoordinator) {
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  WrittenRun run = Run("a");
  ASSERT_OK(folder->Add(&run));
  ASSERT_OK(folder->Save({"a-1"}));
  {
    ASSERT_OK_AND_ASSIGN(const auto store,
                         RunStore::Open({.folder = folder->FolderOf("a-1"),
                                         .config = run.config}));
    ASSERT_OK(store->AppendOpened());
    v1::JournalRecord record;
    record.mutable_run_ended()->set_state("FINISHED");
    record.mutable_run_ended()->set_reason("all rounds are done");
    ASSERT_OK(store->Append(record));
  }
  ASSERT_OK_AND_ASSIGN(const auto runs, folder->Unfinished());
  EXPECT_THAT(runs, IsEmpty());
  {
    FaultyDisk disk(path_);
    disk.SetRoom(9);
    EXPECT_TRUE(IsDiskFull(folder->CompleteEnds()));
    disk.MakeRoom();
    ASSERT_OK(folder->Save({"b-1"}));
    EXPECT_EQ(Queue(), "a-1\nb-1\n");
  }
  ASSERT_OK(folder->CompleteEnds());
  ASSERT_OK(folder->Save({"b-1"}));
  EXPECT_EQ(Queue(), "b-1\n");
  std::ifstream file(path_ / "a-1" / "status.json");
  ASSERT_OK_AND_ASSIGN(
      const v1::RunStatus status,
      ReadStatusJson({std::istreambuf_iterator<char>(file), {}}));
  EXPECT_EQ(status.state(), v1::FINISHED);
  EXPECT_EQ(status.detail(), "all rounds are done");
  EXPECT_TRUE(std::filesystem::exists(path_ / "a-1" / "report.html"));
}

TEST_F(QueueFolderTest, GivesNoNameTwice) {
  // An earlier release left a-7, and queued a-9, whose folder is gone.
  std::filesystem::create_directories(path_ / "a-7");
  std::ofstream(path_ / "a-7" / "run.textproto") << kRun;
  ASSERT_OK(QueueFolder::Open(path_).status());
  std::filesystem::remove_all(path_ / "a-7");
  for (const char* expected : {"a-8", "a-10", "a-11"}) {
    ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
    ASSERT_OK_AND_ASSIGN(const auto unfinished, folder->Unfinished());
    EXPECT_THAT(unfinished, IsEmpty());
    WrittenRun run = Run("a");
    ASSERT_OK(folder->Add(&run));
    EXPECT_EQ(run.config.name(), expected);
    std::filesystem::remove_all(path_ / expected);
    ASSERT_OK(folder->Save({"a-9"}));
  }
}

TEST_F(QueueFolderTest, TrustsNoNameBlindly) {
  ASSERT_OK_AND_ASSIGN(const auto folder, QueueFolder::Open(path_));
  WrittenRun run = Run(std::string(59, 'x'));
  EXPECT_THAT(folder->Add(&run),
              StatusIs(absl::StatusCode::kInvalidArgument, "58"));
  run = Run(std::string(58, 'x'));
  EXPECT_OK(folder->Add(&run));
  ASSERT_OK(folder->Save({"../x"}));
  EXPECT_THAT(folder->Unfinished(),
              StatusIs(absl::StatusCode::kInvalidArgument, "run folder name"));
}

}  // namespace
}  // namespace parley
