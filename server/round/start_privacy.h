// What is known about the privacy of the model that a private run starts from.
#ifndef PARLEY_SERVER_ROUND_START_PRIVACY_H_
#define PARLEY_SERVER_ROUND_START_PRIVACY_H_

#include "parley/v1/run.pb.h"

namespace parley {

// Sets privacy.dp.start of a run that has not begun from the label of its
// initial model, which may also supply privacy.dp.target. Does nothing without
// privacy.dp. An initial model that cannot be read counts as not private;
// loading it reports the error.
void StateStartPrivacy(v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_START_PRIVACY_H_
