// Recognizes the usual names of columns that identify persons.
#ifndef PARLEY_MODULES_TABLES_CSV_IDENTIFIER_NAMES_H_
#define PARLEY_MODULES_TABLES_CSV_IDENTIFIER_NAMES_H_

#include <string>

namespace parley {

// Returns true for a name such as patient_id or MRN.
bool IsNameOfIdentifier(std::string name);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_IDENTIFIER_NAMES_H_
