// Names the model files that individual gossip peers save, for an ensemble or
// because the final average failed.
#ifndef PARLEY_COMMON_FILES_PEER_MODELS_H_
#define PARLEY_COMMON_FILES_PEER_MODELS_H_

#include <string>

#include "absl/strings/string_view.h"
#include "common/model/parameters.h"

namespace parley {

struct NamedModel {
  std::string peer;
  const ParameterVector* model = nullptr;  // borrowed; float or double
};

// gossip.keep_ensemble writes FOLDER/ensemble/WHEN/PEER.safetensors.
inline constexpr char kEnsembleFolder[] = "ensemble";
inline constexpr char kBeforeDecay[] = "before_decay";
inline constexpr char kAtEnd[] = "end";

// Returns the path of `peer`'s own model, next to the averaged model's path.
// For model.safetensors and peer a, it is model.a.safetensors.
std::string PeerModelPath(absl::string_view average, absl::string_view peer);

// Returns a shell command that averages the peers' models next to `average`. If
// fewer than two exist, the command has a placeholder for the files.
std::string AverageCommand(const std::string& average);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_PEER_MODELS_H_
