// Applies the gate to what a trainer computes.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATED_TRAINER_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATED_TRAINER_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "client/session/row_edits.h"
#include "modules/governance/client/gate/row_census.h"

namespace parley {

// These two declare what a built-in model that has no sums of its own computes
// from the CSV data `spec`: gradients, and the losses of an evaluation.
absl::Status DeclareGradients(const std::string& spec,
                              const v1::RunConfig& config, Declarations& site,
                              const RowEdits& edits = {});
absl::Status DeclareEvaluation(const std::string& spec,
                               const v1::RunConfig& config,
                               const RowCensus& census, Declarations& site);

// Returns a trainer that sends only the sums in `coverage` and, if the rules
// apply, no result or step of too few rows.
std::unique_ptr<Trainer> WithGate(std::unique_ptr<Trainer> trainer,
                                  const DisclosureRules& rules,
                                  int64_t min_batch_rows, Coverage coverage);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_GATED_TRAINER_H_
