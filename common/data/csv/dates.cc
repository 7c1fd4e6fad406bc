#include "common/data/csv/dates.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"
#include "absl/time/time.h"
#include "common/base/text_mark.h"

namespace parley {
namespace {

constexpr absl::string_view kMonthNames[] = {
    "January", "February", "March",     "April",   "May",      "June",
    "July",    "August",   "September", "October", "November", "December"};
constexpr absl::string_view kWeekdayNames[] = {
    "Monday", "Tuesday",  "Wednesday", "Thursday",
    "Friday", "Saturday", "Sunday"};

bool IsDay(int year, int month, int day) {
  const absl::CivilDay civil(year, month, day);  // April 31 becomes May 1.
  return civil.year() == year && civil.month() == month && civil.day() == day;
}

// Reads one text from left to right.
class TimestampParser {
 public:
  explicit TimestampParser(absl::string_view text) : rest_(text) {}

  DateKind Parse(DateOrder order, Timestamp& out) {
    if (TakeName(kWeekdayNames) > 0 && !Takes(", ")) return DateKind::kNone;
    const DateKind kind = TakeDay(order);
    Timestamp timestamp;
    if (kind == DateKind::kNone || !TakeTime(timestamp) || !rest_.empty()) {
      return DateKind::kNone;
    }
    if (kind != DateKind::kDate) return kind;
    if (!IsDay(year_, month_, day_)) return DateKind::kNone;
    timestamp.days += static_cast<double>(absl::CivilDay(year_, month_, day_) -
                                          absl::CivilDay(1970, 1, 1));
    out = timestamp;
    return kind;
  }

 private:
  bool Takes(absl::string_view word) {
    if (!absl::StartsWithIgnoreCase(rest_, word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }

  // Returns the next character if it is one of `marks`, or else "".
  absl::string_view TakeMark(absl::string_view marks) {
    const bool found = !rest_.empty() && absl::StrContains(marks, rest_[0]);
    const absl::string_view mark = rest_.substr(0, found ? 1 : 0);
    rest_.remove_prefix(mark.size());
    return mark;
  }

  // Returns -1 unless a number of `least` to `most` digits follows.
  int TakeNumber(size_t least, size_t most) {
    int number = 0;
    size_t digits = 0;
    while (digits < std::min(rest_.size(), most) &&
           absl::ascii_isdigit(rest_[digits])) {
      number = 10 * number + (rest_[digits++] - '0');
    }
    if (digits < least) return -1;
    rest_.remove_prefix(digits);
    return number;
  }

  // Returns the position, from 1, of the name that follows in full or as its
  // first three letters, or else 0.
  template <size_t kCount>
  int TakeName(const absl::string_view (&names)[kCount]) {
    if (rest_.empty() || !absl::ascii_isalpha(rest_[0])) return 0;
    for (size_t i = 0; i < kCount; ++i) {
      if (Takes(names[i]) || Takes(names[i].substr(0, 3))) {
        return static_cast<int>(i) + 1;
      }
    }
    return 0;
  }

  DateKind TakeYear() {
    year_ = TakeNumber(4, 4);
    if (year_ >= 0) return DateKind::kDate;
    return TakeNumber(2, 2) >= 0 ? DateKind::kShortYear : DateKind::kNone;
  }

  DateKind TakeDay(DateOrder order) {
    month_ = TakeName(kMonthNames);
    if (month_ > 0) {  // May 20, 2017
      day_ = Takes(" ") ? TakeNumber(1, 2) : -1;
      return day_ > 0 && (Takes(", ") || Takes(" ")) ? TakeYear()
                                                     : DateKind::kNone;
    }
    year_ = TakeNumber(4, 4);
    const int first = year_ >= 0 ? year_ : TakeNumber(1, 2);
    if (first < 0) return DateKind::kNone;
    const absl::string_view mark = TakeMark("-/. ");
    if (year_ < 0) month_ = TakeName(kMonthNames);
    if (month_ > 0) {  // 20MAY2017, 20-May-2017
      day_ = first;
      return Takes(mark) ? TakeYear() : DateKind::kNone;
    }
    month_ = TakeNumber(1, 2);
    if (mark.empty() || mark == " " || month_ < 0 || !Takes(mark)) {
      return DateKind::kNone;
    }
    if (year_ >= 0) {  // 2017-05-20
      day_ = TakeNumber(1, 2);
      return DateKind::kDate;
    }
    day_ = first;  // 20.05.2017, 5/20/2017
    if (const DateKind kind = TakeYear(); kind != DateKind::kDate) return kind;
    if (order == DateOrder::kMonth) std::swap(day_, month_);
    if (order != DateOrder::kUnknown) return DateKind::kDate;
    return IsDay(year_, month_, day_) || IsDay(year_, day_, month_)
               ? DateKind::kUnclear
               : DateKind::kNone;
  }

  // Sets the time of day and the zone, if there are any.
  bool TakeTime(Timestamp& out) {
    if (TakeMark("T :").empty()) return true;
    Takes(" ");
    int hour = TakeNumber(1, 2);
    const int minute = Takes(":") ? TakeNumber(2, 2) : -1;
    double second = Takes(":") ? TakeNumber(2, 2) : 0;
    if (minute < 0 || minute > 59 || second < 0 || second > 60) return false;
    if (!TakeMark(".,").empty()) {
      double place = 0.1;
      for (int digit = TakeNumber(1, 1); digit >= 0; digit = TakeNumber(1, 1)) {
        second += place * digit;
        place /= 10;
      }
    }
    const bool afternoon = Takes(" PM") || Takes("PM");
    if (afternoon || Takes(" AM") || Takes("AM")) {
      if (hour < 1 || hour > 12) return false;
      hour = hour % 12 + (afternoon ? 12 : 0);
    }
    out.days = (hour * 3600 + minute * 60 + second) / 86400;
    out.has_time = true;
    return hour >= 0 && hour <= 23 && TakeZone(out);
  }

  bool TakeZone(Timestamp& out) {
    if (Takes("Z") || Takes(" UTC") || Takes(" GMT")) {
      out.zone = 0;
      return true;
    }
    const bool behind = Takes("-") || Takes(" -");
    if (!behind && !Takes("+") && !Takes(" +")) return true;
    const int hours = TakeNumber(1, 2);
    const int minutes = Takes(":") || !rest_.empty() ? TakeNumber(2, 2) : 0;
    out.zone = (behind ? -1 : 1) * (60 * hours + minutes);
    return hours >= 0 && hours <= 23 && minutes >= 0 && minutes <= 59;
  }

  absl::string_view rest_;
  int year_ = 0, month_ = 0, day_ = 0;
};

// Translates a format of R for absl::ParseTime, whose %Y takes any number of
// digits.
std::string AbseilFormat(absl::string_view format) {
  return absl::StrReplaceAll(format, {{"%%", "%%"},
                                      {"%Y", "%E4Y"},
                                      {"%F", "%E4Y-%m-%d"},
                                      {"%T", "%H:%M:%E*S"},
                                      {"%OS", "%E*S"},
                                      {"%S", "%E*S"},
                                      {"%z", "%Ez"}});
}

}  // namespace

double Timestamp::DaysIn(int other_zone) const {
  return days + (other_zone - zone.value_or(0)) / (24.0 * 60);
}

DateKind ReadTimestamp(absl::string_view text, DateOrder order,
                       Timestamp& out) {
  return TimestampParser(Unmarked(text)).Parse(order, out);
}

bool IsDateFormat(absl::string_view format) {
  std::string conversions;
  while (!format.empty()) {
    if (absl::ConsumePrefix(&format, "%OS")) continue;
    const bool converts = absl::ConsumePrefix(&format, "%");
    if (format.empty()) return false;
    if (converts) conversions += format[0];
    format.remove_prefix(1);
  }
  const auto has = [&conversions](const char* letters) {
    return conversions.find_first_of(letters) != std::string::npos;
  };
  return conversions.find_first_not_of("YymbBdeFaAHIMSTpz%") ==
             std::string::npos &&
         has("YyF") && has("mbBF") && has("deF") && has("I") == has("p");
}

std::optional<Timestamp> ReadTimestampAs(absl::string_view text,
                                         absl::string_view format) {
  absl::Time time;
  if (!absl::ParseTime(AbseilFormat(format), Unmarked(text), &time, nullptr) ||
      time == absl::InfiniteFuture() || time == absl::InfinitePast()) {
    return std::nullopt;
  }
  Timestamp timestamp = {.days = static_cast<double>(absl::ToUnixMillis(time)) /
                                 kMillisecondsPerDay,
                         .has_time = absl::StrContains(format, "%H") ||
                                     absl::StrContains(format, "%I") ||
                                     absl::StrContains(format, "%T")};
  if (absl::StrContains(format, "%z")) timestamp.zone = 0;
  return timestamp;
}

double RoundToMilliseconds(double days) {
  if (!(std::abs(days) < 1e7)) return days;
  return std::nearbyint(days * kMillisecondsPerDay) / kMillisecondsPerDay;
}

std::string TimestampText(const Timestamp& timestamp) {
  if (!(std::abs(timestamp.days) < 1e7)) return "";
  const absl::Time time =
      absl::FromUnixMillis(std::llround(timestamp.days * kMillisecondsPerDay));
  const int64_t year = absl::ToCivilYear(time, absl::UTCTimeZone()).year();
  if (year < 1000 || year > 9999) return "";
  const bool timed = timestamp.has_time;
  std::string text = absl::FormatTime(
      timed ? "%Y-%m-%d %H:%M:%E*S" : "%Y-%m-%d", time, absl::UTCTimeZone());
  if (timed && timestamp.zone) {
    const int minutes = std::abs(*timestamp.zone);
    absl::StrAppendFormat(&text, "%c%02d:%02d", *timestamp.zone < 0 ? '-' : '+',
                          minutes / 60, minutes % 60);
  }
  return text;
}

}  // namespace parley
