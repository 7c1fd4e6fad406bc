#include "modules/tables/prepare/set_sketch.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

std::vector<int64_t> SumOfSketches(const std::vector<StringCounts>& clients,
                                   int64_t capacity) {
  std::vector<int64_t> sum = MakeSetSketch({}, capacity);
  for (const StringCounts& client : clients) {
    const std::vector<int64_t> one = MakeSetSketch(client, capacity);
    for (size_t i = 0; i < sum.size(); ++i) {
      sum[i] = static_cast<int64_t>(static_cast<uint64_t>(sum[i]) + one[i]);
    }
  }
  return sum;
}

StringCounts Numbered(int64_t count, int salt) {
  StringCounts strings;
  for (int i = 0; i < count; ++i) strings[absl::StrCat(salt, "-", i)] = 1 + i;
  return strings;
}

TEST(SetSketchTest, SumIsTheUnionWithAddedCounts) {
  const std::string zeros(16, '\0'), long_text(1000, '\xff');
  const auto sum = SumOfSketches({{{"", 1}, {"a", 2}, {long_text, 7}},
                                  {{"a", 0xfffffffd}, {zeros, 3}},
                                  {{zeros + '\0', 4}, {long_text, 1}}},
                                 60);
  const StringCounts expected = {{"", 1},
                                 {"a", 0xffffffff},
                                 {zeros, 3},
                                 {zeros + '\0', 4},
                                 {long_text, 8}};
  EXPECT_EQ(ReadSetSketch(sum, 60), expected);
  EXPECT_EQ(SketchChunks(16), 1);
  EXPECT_EQ(SketchChunks(17), 2);
}

TEST(SetSketchTest, DecodesAtFullCapacity) {
  int salt = 0;
  for (const int64_t capacity : {0, 1, 2, 30, 120, 500, 3000, 18'000}) {
    const StringCounts strings = Numbered(capacity, ++salt);
    EXPECT_EQ(ReadSetSketch(MakeSetSketch(strings, capacity), capacity),
              strings);
  }
  EXPECT_LT(8 * MakeSetSketch({}, kMaxSketchChunks).size(),
            kMaxControlBytes - (500 << 10));
}

TEST(SetSketchTest, FailsInsteadOfReturningPartOfTheStrings) {
  EXPECT_EQ(ReadSetSketch(MakeSetSketch(Numbered(600, 0), 10), 10),
            std::nullopt);
  EXPECT_EQ(ReadSetSketch(MakeSetSketch({{"a", int64_t{1} << 32}}, 1), 1),
            std::nullopt);
  std::vector<int64_t> sketch = MakeSetSketch(Numbered(10, 0), 10);
  EXPECT_EQ(ReadSetSketch(sketch, 20), std::nullopt);
  ++sketch[17];
  EXPECT_EQ(ReadSetSketch(sketch, 10), std::nullopt);
}

}  // namespace
}  // namespace parley
