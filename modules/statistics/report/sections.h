// Prints results that have their tables as "sections", such as validations.
#ifndef PARLEY_MODULES_STATISTICS_REPORT_SECTIONS_H_
#define PARLEY_MODULES_STATISTICS_REPORT_SECTIONS_H_

#include <string>
#include <vector>

#include "common/base/json.h"

namespace parley {

// These read a result that may be damaged, and return null or empty values for
// what it lacks.
const Json& MemberOrNull(const Json& object, const char* key);
std::string TextOrEmpty(const Json& json);
std::vector<std::string> TextsInList(const Json& list);

// Returns the result's sections and notes, each after an empty line.
std::string SectionsText(const Json& result);

// Returns the records of all its other lists, with the list's name in the
// column "analysis".
std::string RecordsCsv(const Json& result);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_REPORT_SECTIONS_H_
