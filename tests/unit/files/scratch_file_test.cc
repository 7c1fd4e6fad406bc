#include "common/files/scratch_file.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace parley::scratch_file_test {
namespace {

constexpr int64_t kLarge = 4 << 20;

int MappingsOf(const std::string& folder) {
  std::ifstream maps("/proc/self/maps");
  int count = 0;
  for (std::string line; std::getline(maps, line);)
    count += absl::StrContains(line, folder) ? 1 : 0;
  return count;
}

TEST(ScratchVectorTest, ALargeOneIsInAFileThatLeavesNoTrace) {
  const std::string name = absl::StrCat("scratch-vector-", getpid());
  const std::string folder = absl::StrCat(::testing::TempDir(), "/", name);
  std::filesystem::create_directory(folder);
  for (const int64_t elements : {kLarge, kLarge - 1}) {
    ParameterVector vector = ScratchVector(folder, DTypeOf<float>(), elements);
    EXPECT_EQ(MappingsOf(name), elements == kLarge ? 1 : 0);
    EXPECT_EQ(vector.Hash(), ParameterVector(vector.dtype(), elements).Hash());
    vector.As<float>().back() = 3;
    EXPECT_EQ(vector.Clone().As<float>().back(), 3);
    EXPECT_TRUE(std::filesystem::is_empty(folder));
  }
  std::filesystem::remove(folder);
  EXPECT_EQ(ScratchVector(folder, DTypeOf<float>(), kLarge).elements(), kLarge);
}

}  // namespace
}  // namespace parley::scratch_file_test
