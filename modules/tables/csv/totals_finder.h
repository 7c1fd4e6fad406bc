// Recognizes a row of totals, means or counts by its numbers, since its label
// may be in any language.
#ifndef PARLEY_MODULES_TABLES_CSV_TOTALS_FINDER_H_
#define PARLEY_MODULES_TABLES_CSV_TOTALS_FINDER_H_

#include <array>
#include <cstdint>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/data/csv/csv_number.h"

namespace parley {

// Compares each row with the rows above it: with all of them, and with those
// since the latest subtotal. Thread-compatible.
class TotalsFinder {
 public:
  using Row = absl::Span<const absl::string_view>;

  enum class Verdict {
    kData,
    kDoubtfulAtEnd,  // It may be totals if it is among the last rows.
    kDoubtful,       // It may be totals wherever it stands.
    kTotals,
  };

  explicit TotalsFinder(Decimal decimal) : decimal_(decimal) {}

  // Reading all numbers of a large table would be slow, and its totals have
  // more digits than its values, or a gap. So the caller may skip a row for
  // which this returns false, provided that it adds the row before it asks for
  // the next verdict.
  bool NeedsVerdict(Row row);
  Verdict Judge(Row row) const;
  // Adds the next row, which is either data or totals.
  void Add(Row row);
  void AddTotals();

  // Returns whether the first row has the totals of all rows below it, or
  // subtotals stand above their groups.
  bool StartsWithTotals() const;

 private:
  static constexpr int64_t kRowsAlwaysJudged = 2000;
  static constexpr size_t kMostColumns = 100;
  static constexpr size_t kColumnsWatched = 8;

  struct Sum {
    double total = 0, largest = 0;
    int64_t terms = 0;  // Those other than 0.
  };
  struct Column {
    bool is_numeric = true, is_whole = true, is_complete = true;
    Sum all, group;
    int64_t values = 0;
    double squares = 0;
    std::array<double, 2> top = {};  // The values of the first two rows.
    size_t digits = 0;               // The most before the decimal separator.
    size_t length = 0;               // That of the longest field.
  };

  static bool Equals(double x, Sum sum, bool is_whole, int64_t fewest_terms);
  // Returns whether the numbers of a row are the means, or the counts, of the
  // rows above it.
  bool HasMeansOrCounts(Row row, bool has_gap) const;
  bool FirstRowStandsOut() const;
  // Returns whether one of the `top` rows has the sums of all later rows so
  // far.
  bool SumsRowsBelow(size_t top, int64_t fewest_sums) const;

  Decimal decimal_;
  std::vector<Column> columns_;
  int64_t rows_ = 0;
  std::vector<size_t> watched_;  // Empty while every row needs a verdict.
  bool follows_totals_ = false;
  bool has_subtotal_on_top_ = false;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_TOTALS_FINDER_H_
