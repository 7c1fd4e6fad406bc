#include "server/run/run_log.h"

#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/log_line.h"
#include "tests/support/faulty_disk.h"
#include "tests/unit/driver/driver_bench.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr absl::Time kTime = absl::UnixEpoch();

TEST(RunLogTest, GoesOnBehindTheLastWholeLine) {
  const std::string path = TestFolder() + "/log";
  RunLog(path).Add(kTime, LogLevel::kInfo, "caf\xE9");
  const std::string first = LogLine(kTime, LogLevel::kInfo, "caf\uFFFD");
  EXPECT_EQ(ReadAll(path), first);
  WriteAll(path, first + "torn by a power fail");
  RunLog(path).Add(kTime, LogLevel::kError, "second");
  EXPECT_EQ(ReadAll(path), first + LogLine(kTime, LogLevel::kError, "second"));
}

TEST(RunLogTest, IsBoundedAndKeepsTheFileBefore) {
  const std::string path = TestFolder() + "/log";
  const std::string line = LogLine(kTime, LogLevel::kInfo, "0");
  RunLog log(path, 3 * line.size());
  for (int i = 0; i < 8; ++i) log.Add(kTime, LogLevel::kInfo, absl::StrCat(i));
  const auto digits = [](const std::string& file) {
    std::string digits;
    for (absl::string_view line : absl::StrSplit(ReadAll(file), '\n')) {
      if (!line.empty()) digits += line.back();
    }
    return digits;
  };
  EXPECT_EQ(digits(path), "67");
  EXPECT_EQ(digits(path + ".1"), "345");
}

TEST(RunLogTest, TellsWhatIsMissingWhereTheDiskWasFull) {
  const std::string folder = TestFolder(), path = folder + "/log";
  FaultyDisk disk(folder);
  RunLog log(path);
  disk.SetRoom(10);
  log.Add(kTime, LogLevel::kInfo, "lost");
  log.Add(kTime, LogLevel::kInfo, "lost");
  EXPECT_EQ(ReadAll(path), "");
  disk.MakeRoom();
  log.Add(kTime, LogLevel::kInfo, "there");
  EXPECT_THAT(
      absl::StrSplit(ReadAll(path), '\n'),
      ElementsAre(HasSubstr("W 2 earlier lines"), HasSubstr("I there"), ""));
}

TEST(RunLogTest, HasWhatTheDriverSaysOfItsRun) {
  const std::string folder = TestFolder();
  Bench bench({.config = Config(2), .folder = folder});
  for (const char* name : {"a", "b", "c"}) bench.Join(name);
  bench.Run();
  const std::vector<std::string> lines =
      absl::StrSplit(ReadAll(folder + "/log"), '\n');
  ASSERT_EQ(lines.size(), bench.said.size() + 1);
  ASSERT_FALSE(bench.said.empty());
  for (size_t i = 0; i < bench.said.size(); ++i) {
    EXPECT_THAT(lines[i], HasSubstr(bench.said[i]));
  }
}

}  // namespace
}  // namespace parley
