#include "server/round/fleet/device_table.h"

#include <algorithm>
#include <cstring>

#include "absl/algorithm/container.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

struct SavedDevice {
  uint64_t hash;
  uint32_t rounds;
  uint32_t state_round;
};
static_assert(sizeof(SavedDevice) == 16);

}  // namespace

DeviceTable::DeviceTable(absl::string_view saved) {
  SavedDevice device = {};
  records_.reserve(saved.size() / sizeof device);
  for (; saved.size() >= sizeof device; saved.remove_prefix(sizeof device)) {
    std::memcpy(&device, saved.data(), sizeof device);
    records_[device.hash] = {device.rounds, device.state_round};
    most_rounds_ = std::max<int64_t>(most_rounds_, device.rounds);
  }
}

std::optional<absl::Duration> DeviceTable::CheckIn(absl::string_view name,
                                                   absl::Duration now) {
  const uint64_t hash = Checksum(name);
  if (!records_.contains(hash)) {
    if (size() >= kMaxDevices) return std::nullopt;
    grown_at_ = now;
  }
  Record& record = records_[hash];
  const absl::Duration since = now - absl::Seconds(record.seen_seconds);
  record.seen_seconds = static_cast<float>(absl::ToDoubleSeconds(now));
  return since;
}

int64_t DeviceTable::RoundsOf(absl::string_view name) const {
  const auto it = records_.find(Checksum(name));
  return it == records_.end() ? 0 : it->second.rounds;
}

void DeviceTable::RaiseRounds(absl::string_view name, int64_t rounds) {
  Record& record = records_[Checksum(name)];
  rounds = std::min(rounds, limit_);
  if (rounds <= record.rounds) return;
  record.rounds = static_cast<uint32_t>(rounds);
  most_rounds_ = std::max(most_rounds_, rounds);
  if (rounds == limit_) ++exhausted_;
}

std::optional<int64_t> DeviceTable::StateRoundOf(absl::string_view name) const {
  const auto it = records_.find(Checksum(name));
  if (it == records_.end()) return std::nullopt;
  return it->second.state_round;
}

bool DeviceTable::SetStateRound(absl::string_view name, int64_t round) {
  const auto it = records_.find(Checksum(name));
  if (it == records_.end()) return false;
  it->second.state_round = static_cast<uint32_t>(round);
  return true;
}

void DeviceTable::Limit(int64_t rounds) {
  limit_ = rounds;
  exhausted_ = absl::c_count_if(records_, [rounds](const auto& entry) {
    return entry.second.rounds >= rounds;
  });
}

std::string DeviceTable::Save() const {
  std::string saved;
  saved.reserve(records_.size() * sizeof(SavedDevice));
  for (const auto& [hash, record] : records_) {
    if (record.rounds == 0) continue;
    const SavedDevice device = {hash, record.rounds, record.state_round};
    saved.append(reinterpret_cast<const char*>(&device), sizeof device);
  }
  return saved;
}

}  // namespace parley
