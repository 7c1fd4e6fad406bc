// The defaults with which training ends at the model of the pooled rows.
#ifndef PARLEY_COMMON_CONFIG_TRAINING_DEFAULTS_H_
#define PARLEY_COMMON_CONFIG_TRAINING_DEFAULTS_H_

#include "parley/v1/run.pb.h"

namespace parley {

// Sets those that depend on what the run file has left open, and so precedes
// the defaults that run.proto states as values. A default that another setting
// would refuse stays off.
void OverrideForTraining(v1::RunConfig* config);

// Returns whether a run would average an optimizer's moments faithfully, and
// says nothing else about the optimizer's state.
bool CanShareMoments(const v1::RunConfig& config);

// Returns whether the run's next model is the mean of equally many steps at its
// sites, from which a site can tell how far it has drifted.
bool CanCorrectDrift(const v1::RunConfig& config);

// Chooses the rows that rank the rounds, after the defaults of `evaluation`.
void DeriveBestRound(v1::RunConfig* config);

// Sets CHOCO's consensus step, after the defaults of its compressor.
void DeriveConsensusStep(v1::Choco* choco);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_TRAINING_DEFAULTS_H_
