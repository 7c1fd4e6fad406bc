// Finds out whether a table has several rows for each person.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PERSON_COLUMN_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PERSON_COLUMN_H_

#include <string>

namespace parley {

// Returns whether a column of this name, such as patient_id, identifies
// persons.
bool IsNameOfIdentifier(std::string name);

// Returns a column of the CSV file of `spec` that seems to identify persons, by
// its name or its values, and in which they recur; or else "". Hidden columns
// count, and those that the site has confirmed do not.
std::string FindRecurringPersons(const std::string& spec);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_PERSON_COLUMN_H_
