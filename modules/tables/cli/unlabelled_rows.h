// Reads a file's rows as inputs for a trained model, ignoring their labels.
#ifndef PARLEY_MODULES_TABLES_CLI_UNLABELLED_ROWS_H_
#define PARLEY_MODULES_TABLES_CLI_UNLABELLED_ROWS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "common/data/images/image_folder.h"
#include "common/model/batch.h"
#include "common/report/csv_writer.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr int64_t kRowsAtOnce = 1024;

// Returns the path and options if `data` is images:PATH, a folder, or a file
// that is named like a picture.
std::optional<ImageFolderOptions> PicturesOf(const std::string& data);

// `data` is the path of a CSV file or of pictures, or a --data argument of
// parley-client. If it names no target column, `target` is used, or the run's
// target if that is empty.
struct DataToPredict {
  std::string data;
  std::string target;
  bool alone = false;          // omit the input columns from the output
  bool is_unfamiliar = false;  // It is meant to differ from the model's data.
};

template <typename T>
struct UnlabelledRows {
  Batch<T> batch;  // all targets are 1
  CsvStyle style;
  // The input columns of a CSV file, or the pictures' paths: the header and one
  // line per row. The strings are empty for other formats, or if
  // DataToPredict::alone is set.
  std::string header;
  std::vector<std::string> lines;
};

// Calls `take` with up to kRowsAtOnce rows at a time, which are valid only
// during the call. The last call for a CSV file may have no rows. Returns
// InvalidArgument if the data does not fit the model or has a strong sign of
// bad data, or an error from `take`.
template <typename T>
absl::Status ReadUnlabelled(
    const v1::RunConfig& run, const DataToPredict& data,
    absl::FunctionRef<absl::Status(const UnlabelledRows<T>&)> take);

// In the following two, the last derived column of `run` calls predict().

// Returns InvalidArgument if the model's inputs have a strong sign of bad data
// in the rows of the table `data` that pass the run's filter.
absl::Status CheckPredictionInputs(const v1::RunConfig& run,
                                   const DataToPredict& data);

// Checks the inputs, and passes `write` a CSV header and a line for each row of
// a table: the input columns, and the prediction or NA.
absl::Status WritePredictionColumn(
    const v1::RunConfig& run, const DataToPredict& data,
    absl::FunctionRef<absl::Status(absl::string_view)> write);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_UNLABELLED_ROWS_H_
