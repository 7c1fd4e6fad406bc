// Hashes that identify the rows of a CSV file wherever they stand in it.
#ifndef PARLEY_MODULES_TABLES_CSV_ROW_KEYS_H_
#define PARLEY_MODULES_TABLES_CSV_ROW_KEYS_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/csv/person_columns.h"

namespace parley {

// A row's key depends on its group, if there is a group column, and otherwise
// on its values in all named columns that the site does not exclude. It does
// not depend on the features that a run chooses, on the order of the columns,
// or on how a value that is numeric or missing is written. Runs resume with
// these keys, so they must never change. Immutable.
class CsvRowKeys {
 public:
  CsvRowKeys(const CsvOptions& options, const CsvLayout& layout);

  // Returns the key of the current row.
  uint64_t KeyOf(const CsvRows& rows) const;
  // Returns whether equal keys mean one person, with CsvOptions::finds_persons.
  bool are_persons() const { return persons_.index || persons_.has_copies; }
  // Like KeyOf, as if there were no group column.
  uint64_t KeyOfValues(const CsvRows& rows) const;

 private:
  // The index of each column that counts, and the hash of its name.
  std::vector<std::pair<size_t, uint64_t>> columns_;
  PersonColumn persons_;
};

// Returns a hash of all of the current row's fields as the file writes them,
// each followed by a zero byte. Sites store these, so they must never change.
// `buffer` only saves allocations.
uint64_t HashOfWrittenRow(const CsvRows& rows, std::string& buffer);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_ROW_KEYS_H_
