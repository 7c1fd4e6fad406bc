// Finds the few persons because of whom a site would refuse to train a model.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_PERSONS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_PERSONS_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "client/session/disclosure_rules.h"
#include "modules/governance/client/gate/row_census.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A search is too slow for more terms. The gate still checks such a run.
inline constexpr size_t kMostSearchedTerms = 500;

// The columns in which to look for isolated persons, besides the outcome.
enum class RareSearch {
  kAllColumns,
  // All terms but the rare ones together. Measurements that are mostly 0 are
  // also checked alone.
  kCommonTerms,
  kNoColumns,
};

// Returns whether fewer than `min_persons` rows differ from the term's median.
// A constant in the place of any other term would bias the model.
bool IsRareTerm(std::vector<double> term, int64_t min_persons);

// Returns the persons whom `space` isolates or, if there are none, its pairs.
std::set<int64_t> IsolatedPersons(const ColumnSpace& space,
                                  absl::Span<const int64_t> persons,
                                  double max_leverage, int64_t min_persons);

// Returns whether the site leaves rare persons out of the run. That must happen
// before the survey, whose sums would otherwise differ from the model's by
// these persons. So the model's terms must follow from the file's columns
// alone.
bool LeavesOutRarePersons(const DisclosureRules& rules,
                          const v1::RunConfig& config);

// Returns the hashes of PersonHasher for the persons of `census` who have a
// rare class, or whom the run's columns isolate among the `searched` rows.
// Stops once it has found more than `most`.
absl::StatusOr<std::set<uint64_t>> FindRarePersons(
    const std::string& spec, const v1::RunConfig& config,
    const DisclosureRules& rules, const RowCensus& census,
    const std::vector<bool>& searched, RareSearch search, int64_t most);

// Returns the hashes of `count` persons, which no run can choose. If a few rare
// persons were left out alone, the difference from another run would show their
// values.
absl::StatusOr<std::set<uint64_t>> FindCompanions(const std::string& spec,
                                                  const v1::RunConfig& config,
                                                  const DisclosureRules& rules,
                                                  int64_t count);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_PERSONS_H_
