// Parses dates in tables: 2026-12-23, 2026-12-23 14:05, 23.12.2026.
#ifndef PARLEY_COMMON_DATA_CSV_DATE_H_
#define PARLEY_COMMON_DATA_CSV_DATE_H_

#include "absl/strings/string_view.h"

namespace parley {

// The first component of a date that does not start with the year.
enum class DateOrder { kUnknown, kDay, kMonth };

enum class DateKind {
  kNone,     // Not a date.
  kDate,     // `days` is set to the days since 1970-01-01, ignoring the zone.
  kUnclear,  // A date whose order of day and month is unknown.
};

DateKind ReadDate(absl::string_view text, DateOrder order, double& days);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_DATE_H_
