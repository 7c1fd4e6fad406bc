#include "common/files/file_io.h"

#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "common/files/rewrite_file.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/files/files_testing.h"

namespace parley {
namespace {

using absl::StatusCode;

class FileIoTest : public ::testing::Test {
 protected:
  std::string Path(const std::string& name) const {
    return temp_.path() + "/folder/" + name;
  }
  void SetUp() override { std::filesystem::create_directory(Path("")); }

  const TempFolder temp_;
};

TEST_F(FileIoTest, WhatWasReplacedOutlivesAPowerFailure) {
  FaultyDisk disk(temp_.path() + "/folder");
  ASSERT_OK(ReplaceFile(Path("a"), "first"));
  ASSERT_OK(MakeFolders(Path("deep/down")));
  ASSERT_OK(ReplaceFile(Path("deep/down/b"), "there"));
  disk.PowerFailure();
  EXPECT_EQ(ReadBytes(Path("a")), "first");
  EXPECT_EQ(ReadBytes(Path("deep/down/b")), "there");
  ASSERT_OK(ReplaceFile(Path("a"), "second"));
  WriteBytes(Path("c"), "synced by nobody");
  disk.PowerFailure();
  EXPECT_EQ(ReadBytes(Path("a")), "second");
  EXPECT_FALSE(std::filesystem::exists(Path("c")));
}

TEST_F(FileIoTest, WhatWasAppendedAndSyncedOutlivesAPowerFailure) {
  FaultyDisk disk(temp_.path() + "/folder");
  {
    ASSERT_OK_AND_ASSIGN(const auto file, FileAppender::Open(Path("log")));
    ASSERT_OK(file->Append("one "));
    ASSERT_OK(file->Sync());
    ASSERT_OK(file->Append("two "));
  }
  disk.PowerFailure();
  EXPECT_EQ(ReadBytes(Path("log")), "one ");
}

TEST_F(FileIoTest, RewrittenFileKeepsItsLinkAndItsReaders) {
  const std::string file = WriteBytes(Path("file"), "old");
  const std::string link = Path("link");
  std::filesystem::create_symlink(file, link);
  const bool is_root = geteuid() == 0;  // Only root can give a file away.
  const uid_t owner = is_root ? 1001 : geteuid();
  const gid_t group = is_root ? 1002 : getegid();
  ASSERT_EQ(chown(file.c_str(), owner, group), 0);
  ASSERT_EQ(chmod(file.c_str(), 0440), 0);
  ASSERT_OK(RewriteFile(link, "new"));
  EXPECT_TRUE(std::filesystem::is_symlink(link));
  struct stat after = {};
  ASSERT_EQ(stat(file.c_str(), &after), 0);
  EXPECT_EQ(after.st_uid, owner);
  EXPECT_EQ(after.st_gid, group);
  EXPECT_EQ(after.st_mode & 0777, 0440u);
  if (is_root) {
    // The file's owner may follow root's link.
    ASSERT_EQ(chmod(temp_.path().c_str(), 0755), 0);
    ASSERT_EQ(chown(Path("").c_str(), owner, group), 0);
    ASSERT_EQ(seteuid(owner), 0);
    EXPECT_OK(RewriteFile(link, "new"));
    ASSERT_EQ(seteuid(0), 0);
    ASSERT_EQ(lchown(link.c_str(), 1003, group), 0);
    EXPECT_THAT(RewriteFile(link, "refused"),
                StatusIs(StatusCode::kPermissionDenied, "another user's"));
  }
  EXPECT_EQ(ReadBytes(file), "new");
  std::filesystem::remove(file);
  EXPECT_THAT(RewriteFile(link, ""), StatusIs(StatusCode::kNotFound, "link"));
}

TEST_F(FileIoTest, RewrittenFileKeepsItsAccessControlListAndInheritsNone) {
  // What `setfacl -m u:UID:r` gives a file with the mode 0600.
  const struct {
    posix_acl_xattr_header header;
    posix_acl_xattr_entry entries[5];
  } acl = {{POSIX_ACL_XATTR_VERSION},
           {{ACL_USER_OBJ, ACL_READ | ACL_WRITE, ~0u},
            {ACL_USER, ACL_READ, geteuid()},
            {ACL_GROUP_OBJ, 0, ~0u},
            {ACL_MASK, ACL_READ, ~0u},
            {ACL_OTHER, 0, ~0u}}};
  const auto set = [&](const std::string& path, const char* name) {
    return setxattr(path.c_str(), name, &acl, sizeof(acl), 0);
  };
  const auto list_of = [](const std::string& path) {
    std::string list(sizeof(acl), '\0');
    const ssize_t size = getxattr(path.c_str(), "system.posix_acl_access",
                                  list.data(), list.size());
    return size < 0 ? "none" : list;
  };
  const std::string shared = WriteBytes(Path("shared"), "old");
  const std::string plain = WriteBytes(Path("plain"), "old");
  if (set(shared, "system.posix_acl_access") != 0 && errno == ENOTSUP)
    GTEST_SKIP() << "This file system has no access control lists.";
  const std::string before = list_of(shared);
  ASSERT_NE(before, "none");
  ASSERT_OK(RewriteFile(shared, "new"));
  EXPECT_EQ(list_of(shared), before);

  ASSERT_EQ(set(Path(""), "system.posix_acl_default"), 0);
  ASSERT_OK(RewriteFile(plain, "new"));
  EXPECT_EQ(list_of(plain), "none");
}

TEST_F(FileIoTest, ALinkIsFollowedUnlessItMustNotBe) {
  std::filesystem::create_symlink(WriteBytes(Path("a"), "there"), Path("b"));
  EXPECT_OK(FileReader::Open(Path("b")));
  EXPECT_OK(FileReader::Open(Path("a"), /*follow_link=*/false));
  EXPECT_THAT(FileReader::Open(Path("b"), /*follow_link=*/false),
              StatusIs(StatusCode::kInvalidArgument,
                       "b: refusing to follow a symbolic link"));
}

TEST_F(FileIoTest, AFullDiskLeavesEachFileAsItWas) {
  FaultyDisk disk(temp_.path() + "/folder");
  ASSERT_OK(ReplaceFile(Path("a"), "first"));
  ASSERT_OK_AND_ASSIGN(const auto file, FileAppender::Open(Path("log")));
  ASSERT_OK(file->Append("one "));
  disk.SetRoom(3);
  const absl::Status replaced = ReplaceFile(Path("a"), "second");
  EXPECT_THAT(replaced, StatusIs(StatusCode::kResourceExhausted, Path("a")));
  EXPECT_TRUE(IsDiskFull(replaced));
  disk.SetRoom(3);
  EXPECT_TRUE(IsDiskFull(file->Append("two ")));
  EXPECT_EQ(ReadBytes(Path("a")), "first");
  EXPECT_EQ(ReadBytes(Path("log")), "one ");
  disk.MakeRoom();
  ASSERT_OK(file->Append("three"));
  EXPECT_EQ(ReadBytes(Path("log")), "one three");
  disk.Fail("log", EIO);
  EXPECT_FALSE(IsDiskFull(file->Append("four")));
}

TEST_F(FileIoTest, DamagedFilesGetNamesOfTheirOwn) {
  for (const std::string number : {"1", "2"}) {
    WriteBytes(Path("a"), number);
    ASSERT_OK_AND_ASSIGN(const std::string aside, SetAside(Path("a")));
    EXPECT_EQ(aside, Path("a.damaged-" + number));
    ASSERT_OK(ReplaceFile(Path("a"), "new"));
    EXPECT_EQ(ReadBytes(aside), number);
  }
}

TEST_F(FileIoTest, ALockIsOfAFileThatNfsLocksForAllMachines) {
  const std::string folder = Path("locked");
  {
    ASSERT_OK_AND_ASSIGN(const auto lock, FolderLock::Take(folder));
    EXPECT_THAT(FolderLock::Take(folder),
                StatusIs(StatusCode::kFailedPrecondition, "process "));
  }
  // A program on another machine: the folder's own lock does not tell of it.
  const int other = open((folder + "/lock").c_str(), O_RDWR | O_CLOEXEC);
  ASSERT_EQ(flock(other, LOCK_EX | LOCK_NB), 0);
  EXPECT_THAT(FolderLock::Take(folder),
              StatusIs(StatusCode::kFailedPrecondition, "process "));
  close(other);
  EXPECT_OK(FolderLock::Take(folder));
}

}  // namespace
}  // namespace parley
