// Which parts of a run's model each client keeps for itself.
#ifndef PARLEY_COMMON_FEATURES_PERSONAL_H_
#define PARLEY_COMMON_FEATURES_PERSONAL_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/config/model_options.h"
#include "common/model/parameters.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The subfolder of a run's folder for the personal models of clients that run
// on the coordinator's machine.
inline constexpr char kPersonalFolder[] = "personal";
// Returns the file of a client's personal model there.
std::string PersonalModelPath(const std::string& run_folder,
                              const std::string& client);

// Returns the model's spec with the personal layers marked LOCAL. Returns
// InvalidArgument if a setting selects no tensor, or if none is left to share.
absl::StatusOr<ParameterSpec> MarkPersonalLayers(const v1::Personal& personal,
                                                 const ParameterSpec& model);

// Returns the spec of the LOCAL tensors alone.
ParameterSpec LocalSpec(const ParameterSpec& spec);

// Given all parameters of `spec`, these return the LOCAL ones and the others.
ParameterVector LocalPart(const ParameterSpec& spec,
                          const ParameterVector& all);
ParameterVector SharedPart(const ParameterSpec& spec,
                           const ParameterVector& all);

// Returns which of the transmitted elements of the run's `spec` are buffers.
std::vector<ElementRange> SharedBuffersOf(const v1::RunConfig& config,
                                          const ParameterSpec& spec);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_PERSONAL_H_
