// Parses and prints the dates and timestamps in tables and expressions. The
// formats are listed in docs/dates.md.
#ifndef PARLEY_COMMON_DATA_CSV_DATES_H_
#define PARLEY_COMMON_DATA_CSV_DATES_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace parley {

inline constexpr double kMillisecondsPerDay = 86'400'000;

// The first component of a date that does not start with the year.
enum class DateOrder : uint8_t { kUnknown, kDay, kMonth };

enum class DateKind : uint8_t {
  kNone,       // Not a date.
  kDate,       // A date, with or without a time.
  kUnclear,    // A date whose order of day and month is unknown.
  kShortYear,  // Perhaps a date, but without its century.
};

struct Timestamp {
  double days = 0;  // Since 1970-01-01, on the clock of its own zone.
  bool has_time = false;
  std::optional<int> zone = {};  // The minutes by which it is ahead of UTC.

  // Returns the days on the clock of another zone. No zone counts as UTC.
  double DaysIn(int other_zone) const;
};

// Sets `out` if the result is kDate.
DateKind ReadTimestamp(absl::string_view text, DateOrder order, Timestamp& out);

// Returns whether `format` is a format of R's strptime that names a whole date,
// and has only conversions that ReadTimestampAs supports.
bool IsDateFormat(absl::string_view format);

// Returns nullopt unless all of `text` has this format.
std::optional<Timestamp> ReadTimestampAs(absl::string_view text,
                                         absl::string_view format);

// Rounds days to milliseconds, so that equal durations are equal numbers.
double RoundToMilliseconds(double days);

// Returns the ISO 8601 form, or "" if the year does not have four digits.
std::string TimestampText(const Timestamp& timestamp);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_DATES_H_
