// Tells codes such as 0420, 1.10 and 1E5 from the numbers that they look like.
#ifndef PARLEY_COMMON_DATA_CSV_CODES_H_
#define PARLEY_COMMON_DATA_CSV_CODES_H_

#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "common/data/csv/csv_number.h"

namespace parley {

// Returns the fewest digits that identify `x`, without an exponent if they fit.
std::string UsualDigits(double x);

// Returns the text that identifies a field as a category, in UTF-8 and NFC. A
// number keeps its digits as they are written, and loses only what depends on
// the program that wrote it: 1,50 yields "1.50", .5 "0.5" and 1e+05 "100000".
std::string CodeText(absl::string_view field, FieldForm form = {});

// Returns whether the field is a whole number with a leading zero, as 0420 is.
bool HasLeadingZero(absl::string_view field);

// The following functions take a result of CodeText.

// Returns "7" for "7.0" and "7.00", and other text unchanged. Programs add such
// zeros to all whole numbers of a column.
absl::string_view WithoutZeroFraction(absl::string_view text);

// Returns whether it is a number whose value does not determine its spelling,
// apart from a zero fraction.
bool IsCode(absl::string_view text);

// Returns whether it is a code for another reason than zeros at the end of a
// fraction, which measurements have too.
bool IsClearlyCode(absl::string_view text);

// Returns whether it is a whole number with more digits than a double holds.
bool IsLongCode(absl::string_view text);

// Returns its value if it is a number.
std::optional<double> ValueOfCode(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_CODES_H_
