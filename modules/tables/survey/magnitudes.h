// Notices a site whose features or outcome are on another scale than the
// others', in a run whose survey does not show each site's statistics.
#ifndef PARLEY_MODULES_TABLES_SURVEY_MAGNITUDES_H_
#define PARLEY_MODULES_TABLES_SURVEY_MAGNITUDES_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/data/csv/csv_options.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// Returns DataSummary.magnitude of the first rows, unless they have too few
// numbers, or cannot be read.
std::optional<int> MagnitudeOf(const CsvOptions& csv);

// Sets DataSummary.outcome_size and outcome_spread, if the run compares them
// and there are enough `outcomes`.
void MeasureOutcome(const std::vector<double>& outcomes,
                    const v1::RunConfig& config, v1::DataSummary& summary);

// The magnitudes that a run's sites have. Thread-compatible.
class Magnitudes {
 public:
  Magnitudes() = default;
  // `counts` is the sum of the sites' CountsOf, which hides their names.
  explicit Magnitudes(const std::vector<int64_t>& counts);
  static std::vector<int64_t> CountsOf(const v1::DataSummary& summary);

  void Add(const std::string& site, const v1::DataSummary& summary);

  // Returns InvalidArgument if two are far apart, and the run ComparesUnits.
  absl::Status Check(const v1::RunConfig& config) const;

 private:
  enum Kind {
    kFeatures,
    kOutcomeSize,
    kOutcomeSpread,
    kOutcomeProduct,
    kKinds
  };

  int Gap(Kind kind) const;
  std::string WhereLarger(Kind kind) const;

  // The name of a site with each magnitude, or "" if that is hidden.
  std::array<std::map<int, std::string>, kKinds> sites_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_MAGNITUDES_H_
