// The arithmetic of a differentially private update.
#ifndef PARLEY_CLIENT_PRIVACY_DP_UPDATE_H_
#define PARLEY_CLIENT_PRIVACY_DP_UPDATE_H_

#include "common/model/parameters.h"
#include "common/privacy/crypto.h"
#include "common/privacy/noise.h"

namespace parley {

// Subtracts `base` from `trained`. Returns false, and leaves zeros, if a
// difference is not finite.
bool SubtractOrZero(const ParameterVector& base, ParameterVector& trained);

// Scales `update` down so that its exact norm is at most `clip_norm`. It
// becomes zeros if a number is not finite.
void ClipUpdate(double clip_norm, ParameterVector& update);

// Adds all of the noise, as AddNoise does.
void AddUpdateNoise(const GaussianMechanism& mechanism, KeyStream& random,
                    ParameterVector& update);

// Sets the COPY tensors of `update` to those of `values`, or to zeros if that
// is null. `spec` has no LOCAL tensors.
void SetCopyTensors(const ParameterSpec& spec, const ParameterVector* values,
                    ParameterVector& update);

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_DP_UPDATE_H_
