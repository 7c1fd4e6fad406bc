#include "common/files/output.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "common/files/file_io.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using absl::StatusCode;

class OutputTest : public testing::Test {
 protected:
  OutputTest() : folder_(testing::TempDir() + "/output.XXXXXX") {
    EXPECT_NE(mkdtemp(folder_.data()), nullptr);
    std::ofstream(folder_ + "/file") << "mine";
  }
  ~OutputTest() override { std::filesystem::remove_all(folder_); }

  std::string folder_;
};

TEST_F(OutputTest, SaysBeforeWhatWritingWouldSay) {
  EXPECT_OK(CheckOutputFile(folder_ + "/new"));
  EXPECT_OK(CheckOutputFile(folder_ + "/file"));
  EXPECT_THAT(CheckOutputFile(folder_ + "/none/new"),
              StatusIs(StatusCode::kNotFound, folder_ + "/none: No such file"));
  EXPECT_THAT(CheckOutputFile(folder_ + "/file/new"),
              StatusIs(StatusCode::kFailedPrecondition, "Not a directory"));
  EXPECT_THAT(CheckOutputFile(folder_),
              StatusIs(StatusCode::kFailedPrecondition, "Is a directory"));
  EXPECT_OK(CheckOutputFolder(folder_));
  EXPECT_OK(CheckOutputFolder(folder_ + "/a/b/"));
  EXPECT_THAT(CheckOutputFolder(folder_ + "/file"),
              StatusIs(StatusCode::kFailedPrecondition, "Not a directory"));
  EXPECT_FALSE(CheckOutputFolder(folder_ + "/file/a").ok());
  // Nothing was made by that.
  EXPECT_FALSE(std::filesystem::exists(folder_ + "/new"));
  EXPECT_FALSE(std::filesystem::exists(folder_ + "/a"));
}

TEST_F(OutputTest, TellsAFolderThatOneMayNotWriteTo) {
  std::filesystem::permissions(folder_,
                               std::filesystem::perms::owner_read |
                                   std::filesystem::perms::owner_exec |
                                   std::filesystem::perms::others_exec);
  EXPECT_EXIT(
      {
        if (geteuid() == 0 && setuid(65534) != 0) _exit(1);  // root may anyway
        for (const absl::Status& status :
             {CheckOutputFile(folder_ + "/new"), CheckOutputFolder(folder_),
              CheckOutputFolder(folder_ + "/a/b"),
              MakeFolders(folder_ + "/a/b")}) {
          if (!absl::IsPermissionDenied(status)) _exit(2);
        }
        _exit(0);
      },
      testing::ExitedWithCode(0), "");
  std::filesystem::permissions(folder_, std::filesystem::perms::owner_all);
}

TEST_F(OutputTest, MakesFolders) {
  EXPECT_OK(MakeFolders(folder_ + "/a/b"));
  EXPECT_OK(MakeFolders(folder_ + "/a/b"));
  EXPECT_THAT(MakeFolders(folder_ + "/file/a"),
              StatusIs(StatusCode::kFailedPrecondition, "cannot create"));
}

}  // namespace
}  // namespace parley
