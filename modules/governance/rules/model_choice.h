// The runs with which `--target` chooses a model, which a site takes for one.
#ifndef PARLEY_MODULES_GOVERNANCE_RULES_MODEL_CHOICE_H_
#define PARLEY_MODULES_GOVERNANCE_RULES_MODEL_CHOICE_H_

#include <optional>

#include "parley/v1/run.pb.h"

namespace parley {

// The share of the rows on which the candidates are compared.
inline constexpr double kChoiceHeldOut = 0.2;

// Returns the run that describes only the outcome of `config`, which is a run
// file without defaults. It only counts the frequent values.
v1::RunConfig OutcomeRunOf(v1::RunConfig config);

// Returns the run on which a site decides in place of `config`, which has its
// defaults. It is equal for all runs of one choice. Returns nothing if `config`
// has no `choice`, or does anything that the request for one does not announce.
std::optional<v1::RunConfig> WholeChoiceOf(v1::RunConfig config);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_RULES_MODEL_CHOICE_H_
