// Applies the model of a derived column to the rows of a table.
#ifndef PARLEY_MODULES_TABLES_QUESTION_COLUMN_PREDICTOR_H_
#define PARLEY_MODULES_TABLES_QUESTION_COLUMN_PREDICTOR_H_

#include <memory>

#include "absl/status/statusor.h"
#include "modules/tables/csv/csv.h"
#include "parley/v1/validation.pb.h"

namespace parley {

// `arguments` is the number of arguments of predict(): one for each of the
// model's columns, and then any offset and stratum. `site` is the name of the
// rows' site, or empty. Fails as UnsealIntercept does, and returns
// InvalidArgument if the model is not a valid built-in model for tables.
absl::StatusOr<std::shared_ptr<const RowModel>> MakeColumnPredictor(
    const v1::ColumnModel& model, size_t arguments,
    absl::string_view site = "");

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_QUESTION_COLUMN_PREDICTOR_H_
