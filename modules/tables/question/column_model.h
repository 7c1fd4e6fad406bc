// The form in which a derived column carries the model of an earlier run.
#ifndef PARLEY_MODULES_TABLES_QUESTION_COLUMN_MODEL_H_
#define PARLEY_MODULES_TABLES_QUESTION_COLUMN_MODEL_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/validation.pb.h"

namespace parley {

// The limits for all models of a run together, as they are encoded.
inline constexpr int kMaxColumnModels = 8;
inline constexpr size_t kMaxColumnModelBytes = 1'500'000;

// Convert to and from DerivedColumn.model. Decoding returns InvalidArgument if
// the text is damaged or too large, but does not check the model.
std::string EncodeColumnModel(const v1::ColumnModel& model);
absl::StatusOr<v1::ColumnModel> DecodeColumnModel(absl::string_view text);

// Returns whether a model has intercepts by site or baselines by stratum.
bool PredictsByGroup(const v1::Data& data);

// Returns the column's expression, with a comment that describes any model.
std::string DefinitionOf(const v1::DerivedColumn& column);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_COLUMN_MODEL_H_
