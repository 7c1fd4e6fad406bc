// Finds out whether a table has several rows for each person, and how to tell
// whose a row is.
#ifndef PARLEY_MODULES_TABLES_CSV_PERSON_COLUMNS_H_
#define PARLEY_MODULES_TABLES_CSV_PERSON_COLUMNS_H_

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
  bool is_identifier = false;  // Its name or its values show that.
  // It is one such as the height, which few persons share. A column that is
  // neither may be an identifier, or a measurement such as a dose.
  bool is_trait = false;
  // Beside a trait, the file has identifiers that do not recur.
  bool has_unique_ids = false;
  // Without such a column: far more rows equal others than chance explains.
  bool has_copies = false;
  double rows_per_person = 1;  // Among the first rows.
};

// Looks for an identifier whose values recur, and then for visits without one.
// Hidden columns count. It finds nothing in a file that cannot be read.
// A column that the option confirm= names is no person's.
PersonColumn FindPersonColumn(const CsvOptions& options,
                              const CsvLayout& layout);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_PERSON_COLUMNS_H_
