#include "common/data/csv/csv_number.h"

#include <gtest/gtest.h>

#include <bit>
#include <charconv>
#include <cstdint>
#include <cstring>
#include <random>
#include <string>

#include "common/base/random.h"

namespace parley::csv_number_test {
namespace {

// As a double, or what is wrong.
std::string Read(const char* text, Decimal decimal) {
  double x;
  const char* const wrong = ReadNumber<double>(text, decimal, x);
  if (wrong != nullptr) return std::string(wrong).substr(0, 6);
  char number[32];
  snprintf(number, sizeof number, "%g", x);
  return number;
}

TEST(CsvNumberTest, ShortNumbersAreCorrectlyRounded) {
  std::mt19937 random(1);
  for (int i = 0; i < 20000; ++i) {
    std::string text;
    for (auto size = random() % 18; size > 0; --size) {
      text += "01234567890123456789.-e"[random() % 23];
    }
    double ours = 0, exact = 0;
    if (!ParseShortNumber(text, ours)) continue;
    const char* const end = text.data() + text.size();
    ASSERT_EQ(std::from_chars(text.data(), end, exact).ptr, end) << text;
    ASSERT_EQ(std::bit_cast<uint64_t>(ours), std::bit_cast<uint64_t>(exact))
        << text;
  }
}

TEST(CsvNumberTest, ReadsMarksAsTheFileHasThem) {
  const struct {
    const char* text;
    const char* point;
    const char* comma;
    const char* unknown;
  } cases[] = {
      {"12", "12", "12", "12"},
      {"-0.5", "-0.5", "is not", "-0.5"},
      {"-0,5", "is not", "-0.5", "-0.5"},
      {"1.234", "1.234", "1234", "is amb"},
      {"1,234", "1234", "1.234", "is amb"},
      {"1.234,5", "is not", "1234.5", "1234.5"},
      {"1,234.5", "1234.5", "is not", "1234.5"},
      {"1.234.567", "is not", "1.23457e+06", "1.23457e+06"},
      {"1 234,5", "is not", "1234.5", "1234.5"},
      {"1'234.5", "1234.5", "is not", "1234.5"},
      {"12 34", "is not", "is not", "is not"},
      {"1e3", "1000", "1000", "1000"},
      {"1,5e3", "is not", "1500", "1500"},
      {"\xE2\x88\x92"
       "3",
       "-3", "-3", "-3"},
      {" 3 ", "3", "3", "3"},
      {"TRUE", "1", "1", "1"},
      {"no", "0", "0", "0"},
      {"+-3", "is not", "is not", "is not"},
      {"01.02.2024", "is not", "is not", "is not"},
      {"2024-01-02", "is not", "is not", "is not"},
      {"inf", "is not", "is not", "is not"},
      {"1e999", "is out", "is out", "is out"},
  };
  for (const auto& c : cases) {
    EXPECT_EQ(Read(c.text, Decimal::kPoint), c.point) << c.text;
    EXPECT_EQ(Read(c.text, Decimal::kComma), c.comma) << c.text;
    EXPECT_EQ(Read(c.text, Decimal::kUnknown), c.unknown) << c.text;
  }
  // Of a file whose commas separate fields.
  EXPECT_EQ(Read("1.234", Decimal::kPerhapsPoint), "1.234");
  EXPECT_EQ(Read("1,234", Decimal::kPerhapsPoint), "is amb");
}

// Whatever the bytes are: a number is the same by its marks and by the file's.
TEST(CsvNumberTest, MarksAndNumbersAgree) {
  int numbers = 0;
  for (int trial = 0; trial < 50'000; ++trial) {
    Rng rng(1, "", trial, "number");
    std::string text;
    for (uint64_t n = rng.Below(9); n > 0; --n) {
      constexpr char kBytes[] = "0123.,' -e+\xC2";
      text.push_back(kBytes[rng.Below(sizeof kBytes - 1)]);
    }
    double by_point, by_comma, unknown;
    const bool point = !ReadNumber(text, Decimal::kPoint, by_point);
    const bool comma = !ReadNumber(text, Decimal::kComma, by_comma);
    const bool known = !ReadNumber(text, Decimal::kUnknown, unknown);
    const bool two = point && comma && by_point != by_comma;
    ASSERT_EQ(known, (point || comma) && !two) << text;
    ASSERT_EQ(MarksOf(text) == Marks::kEither, two) << text;
    if (known) {
      ASSERT_EQ(unknown, point ? by_point : by_comma) << text;
      ++numbers;
    }
  }
  EXPECT_GT(numbers, 1000);
}

}  // namespace
}  // namespace parley::csv_number_test
