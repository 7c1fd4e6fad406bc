// The rules that tell from a measurement's size and spread that it has another
// unit, and the numbers that commonly stand for a missing one.
#ifndef PARLEY_MODULES_TABLES_PREPARE_MEASUREMENTS_H_
#define PARLEY_MODULES_TABLES_PREPARE_MEASUREMENTS_H_

#include <string>

#include "modules/tables/prepare/column_origin.h"

namespace parley {

// Fewer numbers say too little about their distribution.
inline constexpr double kFewestNumbers = 20;

// Zero is no value of a measurement whose mean is so many deviations above it.
inline constexpr double kDeviationsAboveZero = 3.5;

// Returns whether `x` is a usual code for a missing value, such as -99.
bool IsMissingCode(double x);

struct Measurement {
  // Takes the number of values, their sum, and the sum of their squares.
  static Measurement OfSums(double rows, double sum, double squares);

  // Returns the figures of the raw values if these are of their logarithms,
  // because of the option `log` or because `column` is a call of log().
  Measurement WithoutLog(bool log, const std::string& column) const;

  double rows = 0, mean = 0, deviation = 0;
};

// How a measurement differs from the usual one.
struct Mismatch {
  enum Kind { kNone, kUnit, kFahrenheit, kSerialDates, kScale, kStandardized };

  // Returns the likely cause and its remedy, as the end of a sentence.
  std::string Advice(const std::string& column, const ColumnOrigins& origins,
                     bool tells_factor) const;

  Kind kind = kNone;
  bool is_strong = false;  // Other patients would hardly explain it.
  double factor = 1;       // For kUnit, what converts to the usual unit.
};

// Another unit in an outcome ruins the whole model, so less evidence is enough.
Mismatch CompareMeasurements(const Measurement& own, const Measurement& usual,
                             bool is_outcome = false);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_MEASUREMENTS_H_
