// Compares what an exported model predicts with the targets that its loss
// counts.
#ifndef PARLEY_MODULES_ONNX_MODEL_TARGET_SCORES_H_
#define PARLEY_MODULES_ONNX_MODEL_TARGET_SCORES_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/model/model.h"
#include "modules/onnx/model/exported_file.h"

namespace parley {

// In these functions, `targets` holds all targets of a batch, row by row, and
// has passed CheckTarget.

// Returns the denominator of the batch's mean loss, in rows. It is 0 if the
// loss is a mean over targets and none of them counts.
double LossWeight(const ExportedFile& file, absl::Span<const float> targets);

// Adds the targets that count to `counts`, which has an element for each class.
void CountTargets(const ExportedFile& file, absl::Span<const float> targets,
                  std::vector<int64_t>& counts);

// Returns the sums for a batch whose evaluation gave the mean `loss` and
// `predictions`, shaped as file.said(). If a row has one target, also passes
// the predictions to `sink`, which may be null.
EvalSums ScoreTargets(const ExportedFile& file, absl::Span<const float> targets,
                      double loss, const float* predictions,
                      PredictionSink<float>* sink);

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_TARGET_SCORES_H_
