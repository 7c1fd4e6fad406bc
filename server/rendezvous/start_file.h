// The initial model of a gossip run, which peers download from the coordinator.
#ifndef PARLEY_SERVER_RENDEZVOUS_START_FILE_H_
#define PARLEY_SERVER_RENDEZVOUS_START_FILE_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kGossipStartFile[] = "gossip-start.safetensors";

// Copies the model of start.file into the run's folder, unless a resumed run
// has it there already, and describes the copy. Returns nullopt if there is no
// start.file on this machine; peers then read their own. Passes on the errors
// of StartOf and of the file system.
absl::StatusOr<std::optional<v1::StartFile>> KeepStartFile(
    const v1::RunConfig& config, const ParameterSpec& spec,
    const std::string& folder, bool resume);

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_START_FILE_H_
