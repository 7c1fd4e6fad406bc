#include "server/access/audit_log.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "common/base/json.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

// "event name reason" of each line.
std::vector<std::string> LinesOf(const std::string& path) {
  std::vector<std::string> lines;
  for (const absl::string_view line :
       absl::StrSplit(ReadAll(path), '\n', absl::SkipEmpty())) {
    const absl::StatusOr<Json> json = Json::Parse(line);
    EXPECT_OK(json);
    if (!json.ok()) continue;
    lines.push_back(absl::StrCat(*json->Find("event")->AsString(), " ",
                                 *json->Find("name")->AsString(), " ",
                                 *json->Find("reason")->AsString()));
  }
  return lines;
}

using Lines = std::vector<std::string>;

TEST(AuditLogTest, AppendsAndGoesOnInANewFileWhereItWasMovedAway) {
  const std::string path = TestFolder() + "/audit";
  const std::string text = "\"},\n{\"event\":\"\xE9";
  ASSERT_OK_AND_ASSIGN(auto log, AuditLog::Open(path));
  log->Write({.what = "stopped", .name = "a", .reason = text});
  EXPECT_EQ(LinesOf(path), Lines{"stopped a \"},\n{\"event\":\"\uFFFD"});
  ASSERT_OK_AND_ASSIGN(log, AuditLog::Open(path));  // by the next coordinator
  log->Write({.what = "joined", .name = "b"});
  EXPECT_EQ(LinesOf(path).size(), 2u);

  std::filesystem::rename(path, path + ".1");
  log->Follow();
  EXPECT_EQ(LinesOf(path), Lines{});
  log->Write({.what = "joined", .name = "c"});
  EXPECT_EQ(LinesOf(path), Lines{"joined c "});
  EXPECT_EQ(LinesOf(path + ".1").size(), 2u);
}

TEST(AuditLogTest, SaysHowManyLinesAFullDiskSwallowed) {
  const std::string folder = TestFolder();
  FaultyDisk disk(folder);
  ASSERT_OK_AND_ASSIGN(const auto log, AuditLog::Open(folder + "/audit"));
  log->Write({.what = "joined", .name = "a"});
  disk.SetRoom(30);
  log->Write({.what = "joined", .name = "b"});
  log->Write({.what = "joined", .name = "c"});
  disk.MakeRoom();
  log->Write({.what = "joined", .name = "d"});
  EXPECT_EQ(
      LinesOf(folder + "/audit"),
      (Lines{"joined a ", "missing  2 earlier events could not be written",
             "joined d "}));
}

}  // namespace
}  // namespace parley
