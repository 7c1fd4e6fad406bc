// Presents an exported model to the measurements, which work in float64 and
// know nothing of buffers.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_TRAINING_LOSS_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_TRAINING_LOSS_H_

#include <memory>

#include "common/model/model.h"

namespace parley {

// Returns `batch` in float32. The result points into `workspace` and `batch`.
Batch<float> InFloat(const Batch<double>& batch, Workspace<float>& workspace);

// Returns `model` as a function of its learned parameters alone, computed in
// float32. All methods use the loss in training mode, which is the one that SGD
// descends: BatchNorm normalizes each batch by its own statistics, and dropout
// draws the masks of Batch::draw. Evaluate measures accuracy with the batch's
// statistics and without dropout, and reports no predictions. Batches must be
// checked by `model`, which is borrowed. Buffers are copied from `parameters`.
std::unique_ptr<Model<double>> TrainingLossOf(
    const Model<float>* model, const ParameterVector& parameters);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_TRAINING_LOSS_H_
