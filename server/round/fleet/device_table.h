// What a coordinator remembers about each device, whether or not it is present.
#ifndef PARLEY_SERVER_ROUND_FLEET_DEVICE_TABLE_H_
#define PARLEY_SERVER_ROUND_FLEET_DEVICE_TABLE_H_

#include <cstdint>
#include <limits>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// Keeps a 64-bit hash in place of each name. A device takes 29 to 57 bytes, and
// 86 while the table grows. Two names with the same hash would share a record,
// and so be selected less often. Times count from the coordinator's start.
// Not thread-safe.
class DeviceTable {
 public:
  // This many records fit into the head of a checkpoint.
  static constexpr int64_t kMaxDevices = 4'000'000;

  // `saved` is empty, or the result of Save.
  explicit DeviceTable(absl::string_view saved);

  // Records a check-in, and returns the time since the device's previous one.
  // Returns nothing if the device is new and the table is full.
  std::optional<absl::Duration> CheckIn(absl::string_view name,
                                        absl::Duration now);

  // The number of rounds for which the device has been selected.
  int64_t RoundsOf(absl::string_view name) const;
  void RaiseRounds(absl::string_view name, int64_t rounds);

  // As Task.state_round. Returns nothing if the client is not a device.
  std::optional<int64_t> StateRoundOf(absl::string_view name) const;
  // Returns false if the client is not a device.
  bool SetStateRound(absl::string_view name, int64_t round);

  // Sets the number of rounds after which a device is exhausted.
  void Limit(int64_t rounds);
  bool IsExhausted(absl::string_view name) const {
    return RoundsOf(name) >= limit_;
  }

  int64_t size() const { return static_cast<int64_t>(records_.size()); }
  int64_t exhausted() const { return exhausted_; }
  int64_t most_rounds() const { return most_rounds_; }
  // When a new device last checked in.
  absl::Duration grown_at() const { return grown_at_; }

  // Returns the records of the devices that have been selected.
  std::string Save() const;

 private:
  struct Record {
    uint32_t rounds = 0;
    uint32_t state_round = 0;
    float seen_seconds = 0;
  };

  absl::flat_hash_map<uint64_t, Record> records_;
  int64_t limit_ = std::numeric_limits<uint32_t>::max();
  int64_t exhausted_ = 0;
  int64_t most_rounds_ = 0;
  absl::Duration grown_at_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_FLEET_DEVICE_TABLE_H_
