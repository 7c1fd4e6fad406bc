// Keeps a client from silently skipping a part of a run file, from both sides:
// the coordinator requires a feature for each option that clients carry out,
// and the client refuses fields that it does not know.
#ifndef PARLEY_COMMON_FEATURES_CLIENT_FEATURES_H_
#define PARLEY_COMMON_FEATURES_CLIENT_FEATURES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A run-file option that not every client implements.
struct ClientFeature {
  // The entry in Register.features: the path of the option's field.
  std::string name;
  // True if only clients that read a partition of data.train need it.
  bool only_with_part = false;
  // What else the user of a client that lacks it needs to know.
  const char* advice = "";
};

// Returns the names of all features, which a client of this release announces.
const std::vector<std::string>& ClientFeatureNames();

// Returns the names of the features that the client program carries out by
// itself, whatever its trainer is.
std::vector<std::string> TrainerIndependentFeatureNames();

// Returns the features that a run with this configuration uses.
std::vector<ClientFeature> RequiredFeatures(const v1::RunConfig& config);

// Returns FailedPrecondition, naming the option, if the client lacks one of the
// required features.
absl::Status CheckFeatures(const std::vector<ClientFeature>& required,
                           const v1::Register& client);

// Returns FailedPrecondition if a configuration received from a coordinator has
// a field or an enum value that this release does not know. Sections that only
// the coordinator acts on are not checked.
absl::Status CheckKnownFields(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_CLIENT_FEATURES_H_
