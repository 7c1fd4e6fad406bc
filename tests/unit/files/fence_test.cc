#include "common/files/fence.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <filesystem>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/files/file_io.h"
#include "tests/support/status_matchers.h"

namespace parley::fence_test {
namespace {

class FenceTest : public ::testing::Test {
 protected:
  ~FenceTest() override { std::filesystem::remove_all(folder_); }

  absl::Status Begin(int64_t term) {
    fence_.reset();
    auto fence = Fence::Create(folder_, term, [this] { ++lost_; });
    if (!fence.ok()) return fence.status();
    fence_ = *std::move(fence);
    return absl::OkStatus();
  }
  // What another process does first when it takes over from term 1.
  void Depose() {
    std::filesystem::create_directory(Fence::FolderOfTerm(folder_, 2));
    std::filesystem::remove_all(Fence::FolderOfTerm(folder_, 1));
  }
  std::string Path(const char* name) const { return folder_ + "/" + name; }
  std::string Text(const char* name) const {
    return ReadWhole(Path(name)).value_or("none");
  }

  const std::string folder_ =
      absl::StrCat(::testing::TempDir(), "/fence-", getpid());
  std::unique_ptr<Fence> fence_;
  int lost_ = 0;
};

TEST_F(FenceTest, NoTermBeginsTwiceOrAfterALaterOne) {
  ASSERT_OK(Begin(1));
  EXPECT_TRUE(absl::IsAborted(Begin(1)));
  ASSERT_OK(Begin(3));
  EXPECT_FALSE(std::filesystem::exists(Fence::FolderOfTerm(folder_, 1)));
  EXPECT_TRUE(absl::IsAborted(Begin(2)));
  EXPECT_EQ(Fence::LatestTerm(folder_).value_or(0), 3);
}

TEST_F(FenceTest, TheOwnerChangesFiles) {
  ASSERT_OK(Begin(1));
  ASSERT_OK(ReplaceFile(Path("a"), "text"));
  ASSERT_OK(RenameFile(Path("a"), Path("b")));
  EXPECT_EQ(Text("a") + Text("b"), "nonetext");
  ASSERT_OK(RemoveFile(Path("b")));
  EXPECT_TRUE(absl::IsNotFound(RemoveFile(Path("b"))));
  EXPECT_TRUE(std::filesystem::is_empty(Fence::FolderOfTerm(folder_, 1)));
  EXPECT_EQ(lost_, 0);
}

TEST_F(FenceTest, ADeposedOwnerChangesNothing) {
  ASSERT_OK(Begin(1));
  ASSERT_OK(ReplaceFile(Path("a"), "kept"));
  const auto pending = FileReplacer::Create(Path("a"));
  ASSERT_OK((*pending)->Write("late"));
  Depose();
  EXPECT_TRUE(absl::IsAborted((*pending)->Commit()));
  EXPECT_TRUE(absl::IsAborted(ReplaceFile(Path("./a"), "late")));
  EXPECT_TRUE(absl::IsAborted(RemoveFile(Path("a"))));
  EXPECT_TRUE(absl::IsAborted(RenameFile(Path("a"), Path("b"))));
  EXPECT_TRUE(absl::IsAborted(FileAppender::Open(Path("a")).status()));
  EXPECT_EQ(Text("a") + Text("b"), "keptnone");
  EXPECT_GE(lost_, 5);
  EXPECT_EQ(Fence::Around(folder_ + "-other/a"), nullptr);
}

TEST_F(FenceTest, ASyncFailsAfterATakeover) {
  ASSERT_OK(Begin(1));
  const auto journal = FileAppender::Open(Path("journal"));
  ASSERT_OK((*journal)->Append("record"));
  ASSERT_OK((*journal)->Sync());
  Depose();
  EXPECT_TRUE(absl::IsAborted((*journal)->Sync()));
}

TEST_F(FenceTest, ACandidacyShowsUntilTheLastOneEnds) {
  ASSERT_OK_AND_ASSIGN(auto first, Candidacy::Create(folder_));
  ASSERT_OK_AND_ASSIGN(auto second, Candidacy::Create(folder_));
  first.reset();
  EXPECT_TRUE(Candidacy::ExistsIn(folder_));
  second.reset();
  EXPECT_FALSE(Candidacy::ExistsIn(folder_));
}

TEST_F(FenceTest, AnEarlierDescriptorLeadsNowhere) {
  ASSERT_OK(MakeFolders(Path("run")));
  const auto earlier = FileAppender::Open(Path("run/journal"));
  ASSERT_OK((*earlier)->Append("kept"));
  ASSERT_OK(Begin(2));
  ASSERT_OK(fence_->DetachFiles({"journal"}, "status.json"));
  ASSERT_OK((*earlier)->Append("late"));
  EXPECT_EQ(Text("run/journal"), "kept");
}

TEST_F(FenceTest, PredecessorThatHasNotStatedItsTermIsNoObstacle) {
  ASSERT_OK(Begin(2));
  const int paused =
      open(Path("lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  ASSERT_EQ(flock(paused, LOCK_SH), 0);
  EXPECT_EQ(FolderLock::Holder(folder_), "");
  const auto successor = FolderLock::Take(folder_);
  EXPECT_OK(successor);
  EXPECT_TRUE(FolderLock::Holder(folder_).ends_with("term 2"));
  close(paused);
}

TEST_F(FenceTest, OnlyALaterTermOverridesALock) {
  auto plain = FolderLock::Take(folder_);
  ASSERT_OK(Begin(1));
  EXPECT_FALSE(FolderLock::Take(folder_).ok());
  plain->reset();
  const auto paused = FolderLock::Take(folder_);
  ASSERT_OK(paused);
  EXPECT_FALSE(FolderLock::Take(folder_).ok());
  ASSERT_OK(Begin(2));
  const auto successor = FolderLock::Take(folder_);
  EXPECT_OK(successor);
  EXPECT_EQ(FolderLock::TermOfOwner(folder_), 2);
}

}  // namespace
}  // namespace parley::fence_test
