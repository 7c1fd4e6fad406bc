// Converts a run's `model` to the types of common/model, without reading data.
#ifndef PARLEY_COMMON_CONFIG_MODEL_OPTIONS_H_
#define PARLEY_COMMON_CONFIG_MODEL_OPTIONS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/images/image_shape.h"
#include "common/model/model.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"

namespace parley {

// What a run's configuration and its data together say about the model. A
// number is 0, and a list is empty, if it is unknown or does not apply.
struct DataFacts {
  int64_t features = 0;
  int64_t classes = 0;    // 0 also for real targets; 2 for logistic
  int64_t rows = 0;       // of data.train
  int64_t parts = 0;      // of data.train
  ImageShape image = {};  // of a cnn
  // The values for run.proto's fields of the same names.
  std::vector<std::string> class_names = {};
  std::vector<std::string> columns = {};
  std::vector<v1::PreparedColumn> prepared = {};
  // With privacy.dp.unit_column: the persons of each part, added up.
  int64_t persons = 0;
  // privacy.dp as the noised survey that fitted `prepared` has completed it.
  std::optional<v1::Dp> surveyed_dp = {};
};

// Returns the facts that the model itself states.
DataFacts StatedFacts(const v1::Model& model);

// Returns the kind of label that the model takes. For a custom model that is
// kReal, which allows any label.
TargetKind TargetKindOf(const v1::Model& model);

// Returns model.class_names.
std::vector<std::string> ClassNamesOf(const v1::Model& model);

// Returns the column with a model's exposures or times, or an empty string.
const std::string& DurationColumnOf(const v1::Model& model);

// The functions below take a valid `config` with its defaults filled in.

DType DTypeOf(const v1::RunConfig& config);

// Returns InvalidArgument if the model is custom or exported, or if its
// features or classes are unknown.
absl::StatusOr<ModelOptions> ModelOptionsOf(const v1::RunConfig& config,
                                            const DataFacts& facts);

// Returns which of a custom model's transmitted parameters are merged by
// BUFFER, as disjoint ranges in ascending order.
std::vector<ElementRange> BuffersOf(const v1::RunConfig& config);

// Returns whether the model is a general learner for the rows of a table, whose
// outcome may be a class or, with the squared loss, a number.
bool LearnsTables(const v1::Model& model);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_MODEL_OPTIONS_H_
