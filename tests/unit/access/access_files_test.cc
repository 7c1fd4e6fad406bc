#include "server/access/access_files.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using absl::StatusCode;

TEST(AccessFilesTest, WhatIsWrongAtTheStartIsRefused) {
  const std::string folder = TestFolder();
  WriteAll(folder + "/wrong", "rule {}");
  EXPECT_THAT(AccessFiles::Open({.policy = folder + "/wrong"}),
              StatusIs(StatusCode::kInvalidArgument, "/wrong:1: "));
  EXPECT_THAT(AccessFiles::Open({.policy = folder + "/none"}),
              StatusIs(StatusCode::kNotFound, "/none"));
  EXPECT_THAT(AccessFiles::Open({.tls = {"", "", "", folder + "/wrong"}}),
              StatusIs(StatusCode::kInvalidArgument, "/wrong"));
  EXPECT_THAT(AccessFiles::Open({.audit = folder + "/none/audit"}),
              StatusIs(StatusCode::kNotFound, "/none/audit"));
}

TEST(AccessFilesTest, AChangedPolicyCountsUnlessItIsWrong) {
  const std::string path = TestFolder() + "/policy";
  WriteAll(path, "rule { name: 'a' role: VIEWER }");
  ASSERT_OK_AND_ASSIGN(const auto files, AccessFiles::Open({.policy = path}));
  Access& access = *files->access();
  EXPECT_TRUE(access.MayView("a"));
  EXPECT_FALSE(access.MayView("b"));

  WriteAll(path, "rule { name: '*' role: VIEWER }");
  files->Look();
  EXPECT_FALSE(access.MayView("b"));  // it may be half written
  files->Look();
  EXPECT_TRUE(access.MayView("b"));

  WriteAll(path, "rule { name: 'c' role: }");
  files->Look();
  files->Look();
  EXPECT_TRUE(access.MayView("b"));
  std::filesystem::remove(path);
  files->Look();
  files->Look();
  EXPECT_TRUE(access.MayView("b"));

  WriteAll(path, "rule { name: 'c' role: VIEWER }");
  files->Look();
  files->Look();
  EXPECT_FALSE(access.MayView("b"));
}

}  // namespace
}  // namespace parley
