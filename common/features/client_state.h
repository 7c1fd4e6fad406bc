// Which settings of a federated run keep state from round to round.
#ifndef PARLEY_COMMON_FEATURES_CLIENT_STATE_H_
#define PARLEY_COMMON_FEATURES_CLIENT_STATE_H_

#include "common/config/run_queries.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline bool CompressesUploads(const v1::RunConfig& config) {
  return config.wire().has_compress() &&
         config.wire().compress().direction() != v1::Compress::DOWN;
}

inline bool CompressesDownloads(const v1::RunConfig& config) {
  return config.wire().has_compress() &&
         config.wire().compress().direction() != v1::Compress::UP;
}

inline bool HasPersonalModels(const v1::RunConfig& config) {
  return HasPersonalLayers(config) || config.personal().has_ditto();
}

// With privacy.dp, personal layers advance in every round as other LOCAL
// tensors do: the coordinator must not choose what a noised update starts from.
inline bool VersionsPersonalLayers(const v1::RunConfig& config) {
  return HasPersonalLayers(config) && !config.privacy().has_dp();
}

// Returns whether clients keep state that advances only if their update counts
// (Task.state_round).
bool KeepsClientState(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_CLIENT_STATE_H_
