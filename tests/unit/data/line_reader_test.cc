#include "common/data/input/line_reader.h"

#include <gtest/gtest.h>

#include "common/base/random.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

std::vector<std::string> Lines(const std::string& path) {
  std::vector<std::string> lines;
  absl::StatusOr<LineReader> reader = LineReader::Open(path);
  EXPECT_OK(reader);
  while (true) {
    const absl::StatusOr<bool> more = reader->Next();
    EXPECT_OK(more);
    if (!more.ok() || !*more) return lines;
    lines.emplace_back(reader->line());
    EXPECT_EQ(reader->number(), static_cast<int64_t>(lines.size()));
  }
}

TEST(LineReaderTest, TakesAllLineEnds) {
  TempFiles files;
  using Strings = std::vector<std::string>;
  EXPECT_EQ(Lines(files.Write("a", "")), Strings{});
  EXPECT_EQ(Lines(files.Write("b", "\n")), Strings{""});
  EXPECT_EQ(Lines(files.Write("c", "x\r\n\r\ny\nz")),
            (Strings{"x", "", "y", "z"}));
  EXPECT_EQ(Lines(files.Write("d", "x\r\ny\r")), (Strings{"x", "y"}));
  EXPECT_EQ(Lines(files.Write("e", "x\ry\r\rz")), (Strings{"x", "y", "", "z"}));
  EXPECT_EQ(Lines(files.Write("f", "x\r")), Strings{"x"});
}

// As Windows' programs write it.
std::string Utf16(const std::string& ascii, bool big_endian) {
  std::string bytes = big_endian ? "\xFE\xFF" : "\xFF\xFE";
  for (const char c : ascii) {
    if (big_endian) bytes.push_back('\0');
    bytes.push_back(c);
    if (!big_endian) bytes.push_back('\0');
  }
  return bytes;
}

TEST(LineReaderTest, ReadsUnicodeWithAMark) {
  TempFiles files;
  using Strings = std::vector<std::string>;
  EXPECT_EQ(Lines(files.Write("a", "\xEF\xBB\xBFx\ny")), (Strings{"x", "y"}));
  EXPECT_EQ(Lines(files.Write("b", "\xEF\xBB\xBF")), Strings{});
  // Over many blocks.
  const std::string line = RandomText(3'000'001);
  for (const bool big : {false, true}) {
    EXPECT_TRUE(Lines(files.Write("c", Utf16("x\r\n" + line, big))) ==
                (Strings{"x", line}));
  }
  // é, €, and a character of two units; then half of one.
  EXPECT_EQ(
      Lines(files.Write(
          "d", std::string("\xFF\xFE\xE9\0\xAC\x20\x3D\xD8\x00\xDE", 10))),
      Strings{"\xC3\xA9\xE2\x82\xAC\xF0\x9F\x98\x80"});
  // Invalid text ends the file with a byte that its reader refuses.
  EXPECT_EQ(Lines(files.Write("e", "\xFF\xFE\x3D\xD8\x41")), Strings{"\xFF"});
}

TEST(LineReaderTest, CarriesLinesOverBlocks) {
  TempFiles files;
  Rng rng(1, "lines");
  std::vector<std::string> lines;
  std::string text;
  for (int i = 0; i < 300; ++i) {
    // Some lines are longer than the reader's buffer of 1 MiB.
    const size_t length = i % 100 == 7 ? (size_t{1} << 20) + rng.Below(1 << 21)
                                       : rng.Below(30000);
    lines.push_back(RandomText(length));
    text += lines.back() + "\n";
  }
  EXPECT_TRUE(Lines(files.Write("plain", text)) == lines);
  EXPECT_TRUE(Lines(files.WriteGzip("packed", text)) == lines);
}

TEST(LineReaderTest, AnEndAtTheBlocksEdgeIsOneEnd) {
  TempFiles files;
  for (const size_t length : {(size_t{1} << 20) - 1, size_t{1} << 20}) {
    const std::string line(length, 'x');
    EXPECT_TRUE(Lines(files.Write("a", line)) == std::vector{line});
    EXPECT_TRUE(Lines(files.Write("b", line + "\n")) == std::vector{line});
  }
}

}  // namespace
}  // namespace parley
