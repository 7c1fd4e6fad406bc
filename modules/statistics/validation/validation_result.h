// Turns a validation's measures into its result, with tables and notes.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_RESULT_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_RESULT_H_

#include <map>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "modules/statistics/validation/validator.h"

namespace parley {

using MeasuresBySite = std::map<std::string, v1::SiteValidation>;

// Returns the measure with this name, or null.
const v1::SiteValidation::Measure* FindMeasure(
    const v1::SiteValidation& measures, absl::string_view name);

// Returns an object with a `title`, and a `table` whose first line is its head.
Json TableSection(absl::string_view title,
                  const std::vector<std::vector<std::string>>& table);

// These set the member "by_UNIT" or "meta_analysis" of `result`, and add its
// table to `sections`. `unit` says what the map's keys are.
void AddMeasuresBy(const std::string& unit, const MeasuresBySite& by_site,
                   Json& result, Json& sections);
void AddMetaAnalyses(const MeasuresBySite& by_site, Json& result,
                     Json& sections);

// Returns the member "validation" of description.json (README.md). The
// validator must be done.
Json ValidationResult(const Validator& validator,
                      const MeasuresBySite& by_site);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_RESULT_H_
