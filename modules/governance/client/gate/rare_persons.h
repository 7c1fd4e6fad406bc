// Finds the few persons because of whom a site would refuse to train a model.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_PERSONS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_PERSONS_H_

#include <cstdint>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "client/session/disclosure_rules.h"
#include "modules/governance/client/gate/row_census.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the site leaves rare persons out of the run. That must happen
// before the survey, whose sums would otherwise differ from the model's by
// these persons. So the model's terms must follow from the file's columns
// alone.
bool LeavesOutRarePersons(const DisclosureRules& rules,
                          const v1::RunConfig& config);

// Returns the hashes of PersonHasher for the persons of `census` who have a
// rare class, or whom the run's columns isolate among the training rows. Stops
// once it has found more than `most`.
absl::StatusOr<std::set<uint64_t>> FindRarePersons(const std::string& spec,
                                                   const v1::RunConfig& config,
                                                   const DisclosureRules& rules,
                                                   const RowCensus& census,
                                                   int64_t most);

// Returns the hashes of min_persons - 1 persons, which no run can choose. If
// the rare persons were left out alone, the difference from another run would
// show their values.
absl::StatusOr<std::set<uint64_t>> FindCompanions(const std::string& spec,
                                                  const v1::RunConfig& config,
                                                  const DisclosureRules& rules);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_RARE_PERSONS_H_
