// From a run's configuration to the objects that it names.
#ifndef PARLEY_COMMON_SETUP_BUILD_H_
#define PARLEY_COMMON_SETUP_BUILD_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/analysis/direction.h"
#include "common/analysis/exact_prox.h"
#include "common/data/dataset.h"
#include "common/data/partition.h"
#include "common/data/partitioned.h"
#include "common/model/local_solver.h"
#include "common/model/model.h"
#include "common/setup/facts.h"
#include "parley/v1/run.pb.h"

namespace parley {

// All of these take a configuration that passed ValidateRun, defaults filled
// in. T agrees with config.precision.

DType DTypeOf(const v1::RunConfig& config);

// InvalidArgument: the model is custom or exported, or its features or classes
// are unknown.
absl::StatusOr<ModelOptions> ModelOptionsOf(const v1::RunConfig& config,
                                            const DataFacts& facts);

// The model that they say. Errors as ModelOptionsOf, MakeModel and
// MakeExportedModel; InvalidArgument: T is double, and the model an exported
// one.
template <typename T>
absl::StatusOr<std::unique_ptr<Model<T>>> MakeModelOf(
    const v1::RunConfig& config, const DataFacts& facts);

// Of the parameters that travel, those that are buffers (merged by BUFFER, or
// an exported model's): rising, apart from each other.
struct ElementRange {
  int64_t begin = 0, end = 0;
};
std::vector<ElementRange> BuffersOf(const v1::RunConfig& config,
                                    int64_t elements);

// Of local.exact_prox; nullopt without it.
std::optional<ExactProxOptions> ExactProxOptionsOf(
    const v1::LocalAlgorithm& local);

// Of a logistic model without a bias in FLOAT64, which may be looked at by its
// margins; nullopt of any other.
std::optional<MarginLoss> MarginLossOf(const v1::RunConfig& config);

// Of the steps that all other local algorithms take; of exact_prox no steps.
LocalSolverOptions SolverOptionsOf(const v1::LocalAlgorithm& local);

bool HasClassWeights(const v1::LocalAlgorithm& local);

// What a row of each class counts for in the loss; none: 1. `class_rows`: how
// many rows each class has, for BALANCED. `config` has its facts stated.
// InvalidArgument: local.class_weights is of another number of classes.
absl::StatusOr<std::vector<double>> ClassWeightsOf(
    const v1::RunConfig& config, std::vector<int64_t> class_rows);

// The local step size η in round `round`, from 1, of a client that takes
// `local_steps` steps (PlannedSteps): the formulas of run.proto with
// t = round − 1, but without the f of loss_normalised.
double StepSizeOf(const v1::StepSize& step_size, int64_t round,
                  int64_t local_steps);

// How data.train is dealt out. FailedPrecondition: there is no data.train.
absl::StatusOr<DataPlan> DataPlanOf(const v1::RunConfig& config);

// Returns whether the run has differential privacy for rows or persons.
bool ProtectsRows(const v1::RunConfig& config);

// The rows of data.train that clients train on, rising: all but held-out ones.
// If ProtectsRows, the split is not known before the features are prepared, and
// these are all rows of the partitions.
absl::StatusOr<std::vector<int64_t>> TrainingRowsOf(
    const v1::RunConfig& config);

// How many rows of each label of data.train each part has, the held-out ones
// included. Errors as LoadPart; reads the labels alone where they stand alone.
absl::StatusOr<LabelHistogram> CountLabelsOf(const v1::RunConfig& config);

// How data.train is dealt out. Errors as LoadPart.
absl::StatusOr<PlannedData> PlannedDataOf(const v1::RunConfig& config);

// Rows of data.train with targets as the model takes them: part `part`, from 0,
// without the memory of the others; or all parts in one memory.
// InvalidArgument: the data does not fit the configuration; FailedPrecondition:
// there is no data.train; OutOfRange: no such part; others as LoadRows.
template <typename T>
absl::StatusOr<PartData<T>> LoadPart(const v1::RunConfig& config, int64_t part);
template <typename T>
absl::StatusOr<Partitioned<T>> LoadAllParts(const v1::RunConfig& config,
                                            Executor* executor = nullptr);

// data.test, with the columns and classes of data.train or of config.model.
// FailedPrecondition: there is no data.test.
template <typename T>
absl::StatusOr<Dataset<T>> LoadTest(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_BUILD_H_
