// Finds out whether a table has several rows for each person.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PERSON_COLUMN_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PERSON_COLUMN_H_

#include <string>

namespace parley {

// Returns a column of the CSV file of `spec` that seems to identify persons, by
// its name or its values, and in which they recur; or else "". Without an
// identifier, it may be a trait that neighbouring rows share. Hidden columns
// count, and those that the site has confirmed do not.
std::string FindRecurringPersons(const std::string& spec);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PERSON_COLUMN_H_
