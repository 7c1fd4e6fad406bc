// Converts a run's data sources to the options that the readers take.
#ifndef PARLEY_COMMON_SETUP_SOURCES_H_
#define PARLEY_COMMON_SETUP_SOURCES_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "common/data/source.h"
#include "common/data/targets.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns nullopt if the reader is to detect the separator.
std::optional<char> SeparatorOf(v1::Csv::Separator separator);

// Returns what turns the columns of a CSV file into features, or null if they
// are the features. With privacy.dp, text in a numeric column counts as
// missing, because an error would reveal it.
std::shared_ptr<const FeatureMaker> MakerOf(const v1::RunConfig& config);

// Sets data.prepare.for_new_rows, if the run prepares its columns.
void ReadAsNewRows(v1::RunConfig& trained);

// Returns the column that groups rows and is no feature, or an empty string.
const std::string& IdColumnOf(const v1::RunConfig& config);

// Applies the run's question, and sets what its model requires of a CSV file's
// target and duration.
void ReadOutcomes(const v1::RunConfig& config, CsvOptions& csv);

// Returns where the rows of data.train or data.test come from. `split` is
// "train" or "test". data.train may show fewer columns than its model.features.
DataSource SourceOf(const v1::RunConfig& config, const v1::Source& source,
                    const char* split);

// Logs what was recognised about `file`, and what may be wrong about it.
void LogNotes(absl::string_view file, const SourceTargets& read);

// Returns the kind of TargetMap that reads the labels of `source`. An exported
// model gets numbers unchanged, which kReal does, unless the run names its
// classes.
TargetKind LabelKindOf(const v1::Model& model, const DataSource& source);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_SOURCES_H_
