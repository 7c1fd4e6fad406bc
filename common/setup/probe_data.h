// Finds the facts about a run's model in the data that the run file names.
#ifndef PARLEY_COMMON_SETUP_PROBE_DATA_H_
#define PARLEY_COMMON_SETUP_PROBE_DATA_H_

#include "absl/status/statusor.h"
#include "common/config/model_options.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Reads the labels of data.train and, of IDX images, the header alone; other
// files cost a pass. Without data.train the facts are those that the model
// states, and the names of a CSV file's columns and classes in data.test, where
// it can be read. Logs what was recognised about the files. `config` has its
// defaults filled in. Returns InvalidArgument if the data and the configuration
// contradict each other, and passes on the errors of LoadTargets.
absl::StatusOr<DataFacts> ProbeData(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_PROBE_DATA_H_
