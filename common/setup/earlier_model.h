// Makes a run that starts from an earlier model (start.run, start.file) feed
// that model the inputs and labels that it was trained on.
#ifndef PARLEY_COMMON_SETUP_EARLIER_MODEL_H_
#define PARLEY_COMMON_SETUP_EARLIER_MODEL_H_

#include <optional>

#include "absl/status/status.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct EarlierModel {
  v1::RunConfig part;  // see ModelPart
  // False for Parley 0.1, which numbered labels without recording their names.
  bool records_labels = true;
};

// Reads the description from the model's file or from its run's folder. Returns
// nullopt if there is none. A file that cannot be read also yields nullopt;
// loading its parameters reports why.
std::optional<EarlierModel> ReadEarlierModel(const v1::Start& start);

// Copies only the earlier model's fitted preparation into *config, which must
// be filled. Returns false, and changes nothing, if there is none or the config
// states another.
bool InheritPreparation(v1::RunConfig* config);

// Copies the earlier model's columns, preparation, class names and sizes into
// *config, which must be filled and checked. Returns InvalidArgument if the
// config states others. Calling it again changes nothing.
absl::Status MatchEarlierModel(const std::optional<EarlierModel>& earlier,
                               v1::RunConfig* config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_EARLIER_MODEL_H_
