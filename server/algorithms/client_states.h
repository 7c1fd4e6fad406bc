// Follows which version of its state each client has to start from.
#ifndef PARLEY_SERVER_ALGORITHMS_CLIENT_STATES_H_
#define PARLEY_SERVER_ALGORITHMS_CLIENT_STATES_H_

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/types/span.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/journal.pb.h"
#include "server/round/fleet/device_table.h"

namespace parley {

// A client stores its state under the round of the task that produced it. The
// version in effect is that of its latest update that counted. Not thread-safe.
class ClientStates {
 public:
  using ByClient = std::map<std::string, v1::Checkpoint::ClientState>;

  // Continues from `checkpoint`. `script` has the recorded rounds of a replay.
  // The versions of devices are kept in `devices`, which may be null.
  ClientStates(const v1::Checkpoint& checkpoint,
               absl::Span<const v1::RoundOpened> script,
               DeviceTable* devices = nullptr);

  // Names the version to start from, and for training also those to keep.
  void Describe(const std::string& client, v1::Task& task) const;

  // Records the updates that count in `round`.
  void Advance(int64_t round, const v1::RoundCommitted& record);

  void Save(v1::Checkpoint& head);

  // A program may set the weights. If it clears the map, all clients restart
  // from their initial state.
  ByClient& current() { return current_; }

 private:
  DeviceTable* const devices_;
  ByClient current_;
  // As in the last two checkpoints; the newer one may not be on disk yet.
  std::array<ByClient, 2> saved_;
  // In a replay, the tasks whose client had lost its state.
  std::set<std::pair<int64_t, std::string>> lost_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_CLIENT_STATES_H_
