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

DeviceTable::DeviceTable(const v1::Checkpoint& head,
                         absl::Span<const uint64_t> seen)
    : selected_(head.selected_devices().begin(),
                head.selected_devices().end()) {
  for (const uint64_t hash : seen) records_.try_emplace(hash);
  absl::string_view saved = head.devices();
  SavedDevice device = {};
  records_.reserve(saved.size() / sizeof device);
  for (; saved.size() >= sizeof device; saved.remove_prefix(sizeof device)) {
    std::memcpy(&device, saved.data(), sizeof device);
    has_gaps_ |= !records_.contains(device.hash);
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
  record.due_seconds = 0;
  return since;
}

void DeviceTable::SetDue(absl::string_view name, absl::Duration due) {
  if (const auto it = records_.find(Checksum(name)); it != records_.end()) {
    it->second.due_seconds = static_cast<float>(absl::ToDoubleSeconds(due));
  }
}

absl::Duration DeviceTable::DueOf(absl::string_view name) const {
  const auto it = records_.find(Checksum(name));
  return absl::Seconds(it == records_.end() ? 0 : it->second.due_seconds);
}

void DeviceTable::Select(absl::string_view name) {
  if (selected_.insert(Checksum(name)).second) {
    RaiseRounds(name, RoundsOf(name) + 1);
  }
}

bool DeviceTable::IsSelected(absl::string_view name) const {
  return selected_.contains(Checksum(name));
}

void DeviceTable::Deselect(absl::string_view name) {
  selected_.erase(Checksum(name));
}

void DeviceTable::MarkUnfit(absl::string_view name, bool refund,
                            absl::Duration now) {
  const uint64_t hash = Checksum(name);
  if (selected_.erase(hash) > 0 && refund) {
    if (records_[hash].rounds-- == limit_) --exhausted_;
    if (refunds_[hash]++ == 0) grown_at_ = now;
  }
  if (!IsExhausted(name)) unfit_.insert(hash);
}

int64_t DeviceTable::SelectionsOf(absl::string_view name) const {
  const auto it = refunds_.find(Checksum(name));
  return RoundsOf(name) + (it == refunds_.end() ? 0 : it->second);
}

int64_t DeviceTable::CountSpent() const {
  if (exhausted_ == 0) return 0;
  return exhausted_ - absl::c_count_if(selected_, [this](uint64_t hash) {
           const auto it = records_.find(hash);
           return it != records_.end() && it->second.rounds >= limit_;
         });
}

int64_t DeviceTable::RoundsOf(absl::string_view name) const {
  const auto it = records_.find(Checksum(name));
  return it == records_.end() ? 0 : it->second.rounds;
}

void DeviceTable::RaiseRounds(absl::string_view name, int64_t rounds) {
  Record& record = records_[Checksum(name)];
  rounds = std::min(rounds, limit_);
  if (rounds <= record.rounds) return;
  unfit_.erase(Checksum(name));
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

void DeviceTable::Save(v1::Checkpoint& head) const {
  head.mutable_selected_devices()->Assign(selected_.begin(), selected_.end());
  std::string& saved = *head.mutable_devices();
  saved.reserve(records_.size() * sizeof(SavedDevice));
  for (const auto& [hash, record] : records_) {
    if (record.rounds == 0) continue;
    const SavedDevice device = {hash, record.rounds, record.state_round};
    saved.append(reinterpret_cast<const char*>(&device), sizeof device);
  }
}

}  // namespace parley
