// Finds out whether a table has several rows for each person, and how to tell
// whose a row is.
#ifndef PARLEY_MODULES_TABLES_CSV_PERSON_COLUMNS_H_
#define PARLEY_MODULES_TABLES_CSV_PERSON_COLUMNS_H_

#include <functional>
#include <optional>
#include <string>

#include "common/data/csv/csv_options.h"
#include "modules/tables/csv/csv_layout.h"

namespace parley {

// Returns true for a name such as patient_id or MRN.
bool IsNameOfIdentifier(std::string name);

struct PersonColumn {
  // Of the file's column that has one value in all rows of a person.
  std::optional<size_t> index = {};
  // Otherwise it is a trait such as the height, which few persons share.
  bool is_identifier = false;
  // Beside a trait, the file has identifiers that do not recur.
  bool has_unique_ids = false;
  // Without such a column: far more rows equal others than chance explains.
  bool has_copies = false;
  double rows_per_person = 1;  // Among the first rows.
};

// Looks for an identifier whose values recur, and then for visits without one.
// Hidden columns count. It finds nothing in a file that cannot be read.
// `may_be`, unless it is null, says which columns can be the result.
PersonColumn FindPersonColumn(
    const CsvOptions& options, const CsvLayout& layout,
    const std::function<bool(const std::string& name)>& may_be = nullptr);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_PERSON_COLUMNS_H_
