// Measures the loss surfaces around a study's solutions.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_SURFACES_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_SURFACES_H_

#include <string>

#include "absl/status/status.h"
#include "modules/papers/study/decentralization/results.h"

namespace parley::decentralization {

// If the study sets surface_points, fills results->surfaces with a pair of
// panels for the smallest and the largest batch size: the first seed of C-SGD
// and of the first gossip arm, under linear scaling if the study has it. Pairs
// with an unfinished run are omitted. Fails if the data or a model in the
// study's `folder` cannot be read.
absl::Status MeasureSurfaces(const std::string& folder, Results* results);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_SURFACES_H_
