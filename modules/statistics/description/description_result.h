// Turns the sites' counts into Table 1 of description.json.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIPTION_RESULT_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIPTION_RESULT_H_

#include <map>
#include <string>
#include <vector>

#include "common/base/json.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/fit/result_notes.h"

namespace parley {

// Returns the names: first those in `order`, then numbers, by value, and then
// texts, by their bytes.
std::vector<std::string> SortedLevels(
    const StringCounts& levels, const std::vector<std::string>& order = {});

// How the result shows a column of the question.
struct DescribedColumn {
  std::string name;  // Empty for the target if there is no outcome.
  bool dates = false;
  std::vector<std::string> order = {};  // See SortedLevels.

  // Returns the text of a category, which sites name by its days if it is a
  // date.
  std::string Label(const std::string& level) const;
  std::string MeanAndSd(double mean, double sd) const;
};

// Returns a table's cell, which is "-" unless the number is finite.
std::string DecimalsOrDash(double x, int decimals, const char* unit = "");

// Adds the members of Table 1 to `result`, and appends to `notes` what its
// reader has to know. `columns` ends with the target. `by_site` is not used
// with options.secure.
void AddTableOne(const DescriptionOptions& options,
                 const v1::DescribeQuestion& question,
                 const std::vector<DescribedColumn>& columns,
                 const DescriptionCounts& sum,
                 const std::map<std::string, DescriptionCounts>& by_site,
                 Json& result, ResultNotes& notes);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIPTION_RESULT_H_
