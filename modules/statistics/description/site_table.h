// A site's rows as a description reads them: by column, as numbers and texts.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_TABLE_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_TABLE_H_

#include <cmath>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "common/base/warning.h"
#include "modules/tables/csv/column_typer.h"
#include "modules/tables/prepare/declared_order.h"

namespace parley {

// Takes 12 bytes for each row. Thread-compatible.
class SiteColumn {
 public:
  // The values as categories.
  struct Levels {
    std::vector<std::string> names;  // In ascending order of their bytes.
    std::vector<int32_t> of_row;     // An index of `names`, or -1 if missing.
  };

  void Add(const TableCell& cell);

  // Returns NaN for a missing value or a text. A date is its days since 1970.
  double number(int64_t row) const { return numbers_[row]; }
  const std::vector<double>& numbers() const { return numbers_; }
  // Returns null for a missing value or a number. Yes and no are texts.
  const std::string* text(int64_t row) const {
    return text_of_row_[row] < 0 || !std::isnan(numbers_[row])
               ? nullptr
               : &texts_[text_of_row_[row]];
  }
  bool missing(int64_t row) const {
    return std::isnan(numbers_[row]) && text_of_row_[row] < 0;
  }
  bool has_texts() const { return texts() > 0; }
  bool has_dates() const { return typer_.count(TableCell::Kind::kDate) > 0; }
  // Returns whether there are more than `most` different values.
  bool HasMoreValuesThan(size_t most) const;
  // Returns whether over four in five values are numbers, of which more than
  // `most` are different.
  bool IsMostlyNumbers(size_t most) const;
  Levels ToLevels() const;

  const LevelDictionary& dictionary() const { return dictionary_; }
  void set_dictionary(const LevelDictionary& dictionary) {
    dictionary_ = dictionary;
  }

 private:
  int64_t texts() const {
    return typer_.texts() + typer_.count(TableCell::Kind::kBoolean);
  }

  LevelDictionary dictionary_;
  ColumnTyper typer_;
  std::vector<double> numbers_;
  // An index of `texts_` for a text, or a number such as 0420 or 7.0; else -1.
  std::vector<int32_t> text_of_row_;
  std::vector<std::string> texts_;
  absl::flat_hash_map<std::string, int32_t> index_of_text_;

  bool has_padded_codes_ = false;
};

struct SiteTable {
  int64_t rows = 0;
  std::vector<std::string>
      names;  // Of `columns`, in the run's or file's order.
  std::map<std::string, SiteColumn> columns;
  std::string target_name;  // Empty if there is no outcome.
  SiteColumn target;
  // The rows that are not in the table.
  int64_t filtered_out = 0;
  int64_t incomplete = 0;
  // As TableWarnings, if the table is described where it was read.
  Warnings warnings;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_SITE_TABLE_H_
