// What a run's configuration and its data together say about the model.
#ifndef PARLEY_COMMON_SETUP_FACTS_H_
#define PARLEY_COMMON_SETUP_FACTS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/image_shape.h"
#include "common/data/source.h"
#include "common/data/targets.h"
#include "common/model/model.h"
#include "parley/v1/run.pb.h"

namespace parley {

// 0 stands for unknown or none.
struct DataFacts {
  int64_t features = 0;
  int64_t classes = 0;    // 0 also for real targets; 2 for logistic
  int64_t rows = 0;       // of data.train
  int64_t parts = 0;      // of data.train
  ImageShape image = {};  // of a cnn
  // Of run.proto's fields of these names; empty: none.
  std::vector<std::string> class_names = {};
  std::vector<std::string> columns = {};
  std::vector<v1::PreparedColumn> prepared = {};
  // With privacy.dp.unit_column: the persons of each part, added up.
  int64_t persons = 0;
  // privacy.dp as the noised survey that fitted `prepared` has completed it.
  std::optional<v1::Dp> surveyed_dp = {};
};

// The labels that a run's model takes; kReal, which is any, for a custom one.
TargetKind TargetKindOf(const v1::Model& model);

// None: it is to be found.
std::optional<char> SeparatorOf(v1::Csv::Separator separator);

// What is made of the columns of CSV files; null: they are the features.
// With privacy.dp, text in a numeric column counts as missing, because an error
// would reveal it.
std::shared_ptr<const FeatureMaker> MakerOf(const v1::RunConfig& config);

// Returns the column with a model's exposures or times, or an empty string.
const std::string& DurationColumnOf(const v1::Model& model);

// Sets what the run's model requires of a CSV file's target and duration.
void ReadOutcomes(const v1::RunConfig& config, CsvOptions& csv);

// How the run's pictures become the input of its model.
ImageTransform TransformOf(const v1::Images& images);

// Where the rows of data.train or data.test come from. `split` is "train" or
// "test". data.train may show fewer columns than its model.features.
DataSource SourceOf(const v1::RunConfig& config, const v1::Source& source,
                    const char* split);

// Those that the model has.
std::vector<std::string> ClassNamesOf(const v1::Model& model);

// What the model itself states.
DataFacts StatedFacts(const v1::Model& model);

// Reads the labels of data.train and, of IDX images, the header alone; other
// files cost a pass. Without data.train the facts are those that the model
// states, and the names of a CSV file's columns and classes in data.test, where
// it can be read. Logs what was recognised about the files. `config` has its
// defaults filled in.
// InvalidArgument: the data and the configuration contradict each other; others
// as LoadTargets.
absl::StatusOr<DataFacts> ProbeData(const v1::RunConfig& config);

// Logs what was recognised about `file`, and what may be wrong about it.
void LogNotes(absl::string_view file, const SourceTargets& read);

// Writes the facts into config->model, where clients find them that have no
// access to data.train, and where ProbeData checks them; and data.by_name
// and privacy.dp.rows, where they matter.
void StateFacts(const DataFacts& facts, v1::RunConfig* config);

// InvalidArgument unless data of so many columns and classes fits what `config`
// states of its model, as far as it does.
absl::Status CheckFacts(const v1::RunConfig& config, int64_t features,
                        int64_t classes);

// InvalidArgument unless the images of `source`, as far as it tells, are of the
// shape that a cnn in `config` states, as far as it does, and the source
// passes CheckLayout. Others as ImageShapeOf.
absl::Status CheckImages(const v1::RunConfig& config, const DataSource& source);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_FACTS_H_
