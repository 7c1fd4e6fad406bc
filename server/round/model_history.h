// Decides how a client gets the current model under wire.compress: whole, or as
// the chain of coded steps since the version that it holds. A run with
// `loop` and without compression adds no steps, and only tracks those versions.
#ifndef PARLEY_SERVER_ROUND_MODEL_HISTORY_H_
#define PARLEY_SERVER_ROUND_MODEL_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "common/wire/coded_payload.h"
#include "server/registry/registry.h"

namespace parley {

// Keeps the latest steps as opaque bytes, up to half of the model's size. It is
// not saved, so clients get the whole model after a resume. What it records
// about a client affects only the traffic, because the client verifies the
// model's hash. A pure part of the round machine; not thread-safe.
class ModelHistory {
 public:
  // Starts at the model of `version`, which has `model_bytes` uncompressed.
  // With `clients_derive_start`, every new process holds version 0.
  ModelHistory(int64_t version, uint64_t model_bytes,
               bool clients_derive_start = false);

  // Adds the step to a new version, and drops the oldest steps if necessary.
  void Add(const CodedStep& step);

  // Records that the client's current process holds that version, or a later
  // one.
  void SetHeld(const Client& client, int64_t version);
  void ForgetHeld(const Client& client) { SetHeld(client, kNoVersion); }

  // Returns the version from which a chain can start, or nothing if the client
  // needs the whole model.
  std::optional<int64_t> BaseOf(const Client& client) const;
  // Returns the steps after `base`, which BaseOf has returned since the last
  // Add.
  SharedBytes ChainSince(int64_t base) const;

 private:
  static constexpr int64_t kNoVersion = -1;

  struct Step {
    int64_t version;
    size_t bytes;  // With its header.
  };
  struct Held {
    uint64_t incarnation;
    int64_t version;
  };

  const uint64_t model_bytes_;
  const int64_t held_at_first_;
  int64_t oldest_base_;
  std::deque<Step> steps_;
  // All of steps_. Add replaces it, because downloads may still read it.
  std::shared_ptr<const std::string> chain_;
  absl::flat_hash_map<std::string, Held> held_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_MODEL_HISTORY_H_
