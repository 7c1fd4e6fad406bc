// Turns the sites' counts into description.json: numbers, and formatted tables.
#ifndef PARLEY_COMMON_STATISTICS_DESCRIPTION_RESULT_H_
#define PARLEY_COMMON_STATISTICS_DESCRIPTION_RESULT_H_

#include <map>
#include <string>
#include <vector>

#include "common/base/json.h"
#include "common/statistics/description_counts.h"

namespace parley {

// Returns the names: numbers first, by value, and then texts, by their bytes.
std::vector<std::string> SortedLevels(const StringCounts& levels);

// Returns all members but "notes", and appends to `notes` what a reader of the
// tables has to know. `by_site` is not used with options.secure.
Json DescriptionResult(const DescriptionOptions& options,
                       const v1::DescribeQuestion& question,
                       const std::string& target,
                       const std::vector<std::string>& sites,
                       const DescriptionCounts& sum,
                       const std::map<std::string, DescriptionCounts>& by_site,
                       std::vector<std::string>& notes);

}  // namespace parley

#endif  // PARLEY_COMMON_STATISTICS_DESCRIPTION_RESULT_H_
