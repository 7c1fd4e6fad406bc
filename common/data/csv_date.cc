#include "common/data/csv_date.h"

#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"

namespace parley {
namespace {

// Takes a number of `least` to `most` digits off the front; -1: there is none.
int TakeNumber(absl::string_view& text, size_t least, size_t most) {
  int number = 0;
  size_t digits = 0;
  while (digits < text.size() && digits < most &&
         absl::ascii_isdigit(static_cast<unsigned char>(text[digits]))) {
    number = 10 * number + (text[digits++] - '0');
  }
  if (digits < least) return -1;
  text.remove_prefix(digits);
  return number;
}

bool IsDay(int year, int month, int day) {
  const absl::CivilDay civil(year, month, day);  // 31st of April: 1st of May
  return civil.year() == year && civil.month() == month && civil.day() == day;
}

// What may follow a day: nothing, or a time and its zone, which is passed over.
bool TakeTime(absl::string_view text, double& share) {
  share = 0;
  if (text.empty()) return true;
  if (!absl::ConsumePrefix(&text, "T") && !absl::ConsumePrefix(&text, " ")) {
    return false;
  }
  const int hour = TakeNumber(text, 1, 2);
  if (hour < 0 || hour > 23 || !absl::ConsumePrefix(&text, ":")) return false;
  const int minute = TakeNumber(text, 2, 2);
  if (minute < 0 || minute > 59) return false;
  double second = 0;
  if (absl::ConsumePrefix(&text, ":")) {
    second = TakeNumber(text, 2, 2);
    if (second < 0 || second > 60) return false;
    if (absl::ConsumePrefix(&text, ".")) {
      double place = 0.1;
      while (!text.empty() &&
             absl::ascii_isdigit(static_cast<unsigned char>(text[0]))) {
        second += place * (text[0] - '0');
        place /= 10;
        text.remove_prefix(1);
      }
    }
  }
  share = (hour * 3600 + minute * 60 + second) / 86400;
  return text.empty() || text == "Z" || text[0] == '+' || text[0] == '-';
}

}  // namespace

DateKind ReadDate(absl::string_view text, DateOrder order, double& days) {
  absl::string_view rest = text;
  int year = TakeNumber(rest, 1, 4);
  const size_t digits = text.size() - rest.size();
  if (year < 0 || rest.empty()) return DateKind::kNone;
  const absl::string_view mark = rest.substr(0, 1);
  if (mark != "-" && mark != "/" && mark != ".") return DateKind::kNone;
  rest.remove_prefix(1);
  int month = TakeNumber(rest, 1, 2);
  if (month < 0 || !absl::ConsumePrefix(&rest, mark)) return DateKind::kNone;
  int day = 0;
  bool unclear = false;
  if (digits == 4) {
    day = TakeNumber(rest, 1, 2);
  } else if (digits <= 2) {
    const int first = year, second = month;
    year = TakeNumber(rest, 4, 4);
    const bool may_be_day = year >= 0 && IsDay(year, second, first);
    const bool may_be_month = year >= 0 && IsDay(year, first, second);
    if (!may_be_day && !may_be_month) return DateKind::kNone;
    unclear = order == DateOrder::kUnknown;
    day = order == DateOrder::kMonth ? second : first;
    month = order == DateOrder::kMonth ? first : second;
  } else {
    return DateKind::kNone;
  }
  double share;
  if (!TakeTime(rest, share)) return DateKind::kNone;
  if (unclear) return DateKind::kUnclear;
  if (day < 0 || !IsDay(year, month, day)) return DateKind::kNone;
  days = static_cast<double>(absl::CivilDay(year, month, day) -
                             absl::CivilDay(1970, 1, 1)) +
         share;
  return DateKind::kDate;
}

}  // namespace parley
