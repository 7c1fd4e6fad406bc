// What a coordinator remembers about each device, whether or not it is present.
#ifndef PARLEY_SERVER_ROUND_FLEET_DEVICE_TABLE_H_
#define PARLEY_SERVER_ROUND_FLEET_DEVICE_TABLE_H_

#include <cstdint>
#include <limits>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "parley/v1/journal.pb.h"

namespace parley {

// Keeps a 64-bit hash in place of each name. A device takes 29 to 57 bytes, and
// 86 while the table grows. Two names with the same hash would share a record,
// and so be selected less often. Times count from the coordinator's start.
// Not thread-safe.
class DeviceTable {
 public:
  // This many records fit into the head of a checkpoint.
  static constexpr int64_t kMaxDevices = 4'000'000;

  // Continues from a checkpoint's head, which may be empty. `seen` has the
  // journal's device_seen records.
  explicit DeviceTable(const v1::Checkpoint& head,
                       absl::Span<const uint64_t> seen = {});

  // Records a check-in, and returns the time since the device's previous one.
  // Returns nothing if the device is new and the table is full.
  std::optional<absl::Duration> CheckIn(absl::string_view name,
                                        absl::Duration now);

  // Records when the device has been told to return.
  void SetDue(absl::string_view name, absl::Duration due);
  // Returns that time, or zero if the device has checked in since.
  absl::Duration DueOf(absl::string_view name) const;

  // Charges the device for the open round, unless it is selected already.
  void Select(absl::string_view name);
  bool IsSelected(absl::string_view name) const;
  void Deselect(absl::string_view name);
  void OnRoundCommitted() { selected_.clear(); }
  // Records that the device was unable to train. With `refund`, the open round
  // is taken off its count.
  void MarkUnfit(absl::string_view name, bool refund, absl::Duration now);
  // Returns RoundsOf plus the refunded rounds.
  int64_t SelectionsOf(absl::string_view name) const;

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
  int64_t limit() const { return limit_; }
  // The exhausted devices, other than those of the open round.
  int64_t CountSpent() const;
  // The devices with budget that could not train when they were last selected.
  int64_t unfit() const { return static_cast<int64_t>(unfit_.size()); }
  // Whether a restart may have lost devices that were never selected.
  bool has_gaps() const { return has_gaps_; }
  int64_t most_rounds() const { return most_rounds_; }
  // When a new device last checked in, or first turned out to be unfit.
  absl::Duration grown_at() const { return grown_at_; }

  // Saves the records of the devices that have been selected.
  void Save(v1::Checkpoint& head) const;

 private:
  struct Record {
    uint32_t rounds = 0;
    uint32_t state_round = 0;
    float seen_seconds = 0;
    float due_seconds = 0;
  };

  absl::flat_hash_map<uint64_t, Record> records_;
  absl::flat_hash_set<uint64_t> selected_;
  absl::flat_hash_set<uint64_t> unfit_;
  absl::flat_hash_map<uint64_t, uint32_t> refunds_;
  bool has_gaps_ = false;
  int64_t limit_ = std::numeric_limits<uint32_t>::max();
  int64_t exhausted_ = 0;
  int64_t most_rounds_ = 0;
  absl::Duration grown_at_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_FLEET_DEVICE_TABLE_H_
