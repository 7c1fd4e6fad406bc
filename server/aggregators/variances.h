// Repairs running variances that noise has made negative.
#ifndef PARLEY_SERVER_AGGREGATORS_VARIANCES_H_
#define PARLEY_SERVER_AGGREGATORS_VARIANCES_H_

#include "common/model/parameters.h"

namespace parley {

// Takes the absolute value of the tensors whose names end in "running_var"
// (PyTorch) or "moving_variance" (Keras). Clamping to zero would instead make a
// normalization layer divide by almost nothing. It uses no client's data, so it
// costs no privacy.
void ReflectVariances(const ParameterSpec& spec, ParameterVector& model);

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_VARIANCES_H_
