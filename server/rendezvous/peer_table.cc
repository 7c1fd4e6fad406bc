#include "server/rendezvous/peer_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "common/topology/topology.h"

namespace parley {

PeerTable::PeerTable(int peers, bool stays,
                     const std::optional<v1::Membership>& membership,
                     int64_t told_rounds)
    : planned_(peers), stays_(stays) {
  if (!membership) return;
  begun_ = true;
  epoch_ = membership->epoch();
  last_round_ = membership->last_round();
  if (membership->has_graph_epoch()) graph_epoch_ = membership->graph_epoch();
  notes_ = membership->notes();
  for (const v1::Membership::Member& former : notes_.former()) {
    gone_[former.name()] = "has left or was lost";
  }
  for (const v1::Membership::Member& member : membership->member()) {
    PeerEntry entry;
    entry.name = member.name();
    entry.address = member.address();
    entry.incarnation = member.incarnation();
    entry.since = member.since();
    entry.joined =
        member.has_resumes_from() || told_rounds >= membership->first_round();
    if (member.has_resumes_from()) entry.resumes_from = member.resumes_from();
    if (member.has_part()) entry.part = member.part();
    entry.status.set_keeps_checkpoints(member.keeps_checkpoints());
    entry.status_is_recorded = true;
    entries_.push_back(std::move(entry));
  }
  Note(membership->first_round());
}

int PeerTable::peers() const {
  return begun() ? static_cast<int>(entries_.size()) : planned_;
}

bool PeerTable::Waits(const std::string& name) const {
  return std::any_of(waiting_.begin(), waiting_.end(),
                     [&](const PeerEntry& e) { return e.name == name; });
}

bool PeerTable::Takes(const std::string& name) const {
  if (begun()) {
    if (IndexOf(name) >= 0 || Waits(name)) return true;
    // A newcomer would wait in vain for a list of peers that never changes.
    return !stays_ &&
           entries_.size() + waiting_.size() < static_cast<size_t>(kMostPeers);
  }
  return gathering_.contains(name) ||
         gathering_.size() < static_cast<size_t>(planned_);
}

PeerEntry* PeerTable::Find(const std::string& name) {
  for (PeerEntry& entry : waiting_) {
    if (entry.name == name) return &entry;
  }
  const int index = IndexOf(name);
  return index < 0 ? nullptr : &entries_[index];
}

PeerTable::Change PeerTable::Register(const v1::Register& request,
                                      std::optional<int32_t> part,
                                      absl::Time time) {
  ++revision_;
  PeerEntry now;
  now.name = request.name();
  now.part = part;
  now.incarnation = request.incarnation();
  now.address = request.peer_address();
  now.connected = true;
  now.heard_at = time;
  now.status = request.peer_status();
  if (!begun()) {
    gathering_[now.name] = std::move(now);
    return Change::kNone;
  }
  const bool listens = !now.address.empty();
  if (const int index = IndexOf(now.name); index >= 0) {
    PeerEntry& entry = entries_[index];
    if (stays_ && done() == 0) entry.incarnation = now.incarnation;
    // The same process may have ended its peer while it had no coordinator, or
    // be in an epoch that a restored coordinator does not know.
    const v1::PeerStatus& status = request.peer_status();
    const bool out_of_step =
        !stays_ && (status.has_running_epoch() ? status.running_epoch() > epoch_
                                               : now.has_checkpoints());
    if (entry.incarnation == now.incarnation && !out_of_step) {
      // It has taken the name back from one that was to follow it.
      std::erase_if(waiting_,
                    [&](const PeerEntry& e) { return e.name == now.name; });
      entry.lost = false;
      entry.process = PeerEntry::kMayLive;
      entry.reason.clear();
      entry.part = part;
      entry.connected = true;
      if (listens) {
        entry.status = now.status;
        entry.status_is_recorded = false;
      }
      const bool moved = listens && entry.address != now.address;
      if (moved) entry.address = now.address;
      return moved ? Change::kMoved : Change::kNone;
    }
    if (!entry.done) {
      // What the earlier process had is gone with it.
      if (!std::exchange(entry.lost, true)) entry.lost_at = time;
      entry.reason = "was restarted";
      entry.process = std::max(entry.process, PeerEntry::kReplaced);
    }
  }
  const auto known =
      std::find_if(waiting_.begin(), waiting_.end(),
                   [&](const PeerEntry& e) { return e.name == now.name; });
  const bool known_so = known != waiting_.end() &&
                        known->incarnation == now.incarnation &&
                        known->address == now.address;
  if (known_so) {
    known->connected = true;
    known->status = now.status;
  }
  if (known_so || (!listens && known == waiting_.end())) return Change::kNone;
  if (!listens) {
    if (known->incarnation != now.incarnation) waiting_.erase(known);
    return Change::kNone;
  }
  if (known != waiting_.end()) {
    *known = std::move(now);
  } else {
    waiting_.push_back(std::move(now));
  }
  return Change::kWaits;
}

void PeerTable::ChangePart(const std::string& name, int32_t part) {
  PeerEntry& entry = gathering_.at(name);
  entry.part = part;
  entry.address.clear();
}

void PeerTable::Lose(const std::string& name, const std::string& reason,
                     absl::Time now) {
  gathering_.erase(name);
  std::erase_if(waiting_, [&](const PeerEntry& e) { return e.name == name; });
  const int index = IndexOf(name);
  if (index < 0) return;
  if (!std::exchange(entries_[index].lost, true)) entries_[index].lost_at = now;
  entries_[index].reason = reason;
}

bool PeerTable::Begin() {
  if (begun() || ready() < planned_) return false;
  for (auto& [name, entry] : gathering_) entries_.push_back(std::move(entry));
  gathering_.clear();
  // By name already; parts are given to all or to none.
  std::stable_sort(entries_.begin(), entries_.end(),
                   [](const PeerEntry& a, const PeerEntry& b) {
                     return a.part.value_or(0) < b.part.value_or(0);
                   });
  begun_ = true;
  Note(1);
  return true;
}

void PeerTable::Advance(std::vector<PeerEntry> members, int64_t first_round) {
  const std::vector<PeerEntry> before = std::exchange(entries_, {});
  ++epoch_;
  graph_epoch_.reset();
  for (PeerEntry& member : members) {
    const auto waits =
        std::find_if(waiting_.begin(), waiting_.end(), [&](const PeerEntry& e) {
          return e.name == member.name && e.incarnation == member.incarnation;
        });
    if (waits != waiting_.end()) {
      waiting_.erase(waits);
      member.since = epoch_;
    }
    gone_.erase(member.name);
    entries_.push_back(std::move(member));
  }
  Note(first_round);
  for (const PeerEntry& entry : before) {
    if (IndexOf(entry.name) >= 0) continue;
    gone_[entry.name] = entry.reason;
    v1::Membership::Member& former = *notes_.add_former();
    former.set_name(entry.name);
    if (entry.part) former.set_part(*entry.part);
    former.set_address(entry.address);
    former.set_keeps_checkpoints(entry.keeps_checkpoints());
  }
  auto& former = *notes_.mutable_former();
  former.erase(std::remove_if(former.begin(), former.end(),
                              [this](const v1::Membership::Member& member) {
                                return IndexOf(member.name()) >= 0;
                              }),
               former.end());
  if (former.size() > planned_)
    former.DeleteSubrange(0, former.size() - planned_);
}

void PeerTable::Resume(std::vector<PeerEntry> members,
                       const v1::PeerCheckpoint& cut, bool exact) {
  for (const PeerEntry& member : members) {
    // After a restore, the peers know of later epochs than the journal does.
    epoch_ = std::max(epoch_, member.status.running_epoch());
    for (const v1::PeerCheckpoint& held : member.status.checkpoint()) {
      epoch_ = std::max(epoch_, held.epoch());
    }
  }
  std::vector<PeerEntry> before = entries_;
  Advance(std::move(members), cut.round() + 1);
  for (PeerEntry& entry : entries_) {
    entry.since = epoch_;
    entry.joined = entry.resumes_from.has_value();
    entry.awaits_verdict.reset();
    entry.done.reset();
  }
  // Those that have joined since the cut have to join again.
  for (PeerEntry& entry : before) {
    if (entry.lost || !entry.connected || IndexOf(entry.name) >= 0) continue;
    entry.joined = false;
    entry.resumes_from.reset();
    entry.done.reset();
    waiting_.push_back(std::move(entry));
  }
  if (exact) graph_epoch_ = cut.graph_epoch();
  while (!notes_.loss().empty() &&
         notes_.loss().rbegin()->round() > cut.round()) {
    notes_.mutable_loss()->RemoveLast();
  }
}

void PeerTable::RestoreFirstMembers() {
  if (!stays_ || notes_.former().empty()) return;
  std::vector<PeerEntry> members = entries_;
  for (const v1::Membership::Member& former : notes_.former()) {
    PeerEntry& member = members.emplace_back();
    member.name = former.name();
    member.address = former.address();
    if (former.has_part()) member.part = former.part();
    member.status.set_keeps_checkpoints(former.keeps_checkpoints());
  }
  std::ranges::sort(members, {}, [](const PeerEntry& member) {
    return std::pair(member.part.value_or(0), member.name);  // As in Begin.
  });
  Advance(std::move(members), /*first_round=*/1);
  graph_epoch_ = 0;
}

void PeerTable::EndAfter(int64_t round, std::string reason, bool stopped) {
  ++revision_;
  last_round_ = round;
  notes_.set_end_reason(std::move(reason));
  notes_.set_stopped(stopped);
}

void PeerTable::NoteLoss(int64_t round, std::string text) {
  if (notes_.loss_size() > kMaxLosses) return;
  ++revision_;
  v1::Membership::Notes::Loss& loss = *notes_.add_loss();
  loss.set_round(round);
  loss.set_text(notes_.loss_size() > kMaxLosses
                    ? "further restarts are in the coordinator's log"
                    : std::move(text));
}

void PeerTable::Note(int64_t first_round) {
  ++revision_;
  index_of_.clear();
  Epoch& epoch = epochs_[epoch_];
  epoch.first_round = first_round;
  for (const PeerEntry& entry : entries_) {
    index_of_[entry.name] = static_cast<int>(index_of_.size());
    epoch.names.push_back(entry.name);
  }
  if (epochs_.size() > kMaxEpochs) epochs_.erase(epochs_.begin());
}

v1::Membership PeerTable::membership() const {
  v1::Membership membership;
  membership.set_epoch(epoch_);
  membership.set_first_round(epochs_.at(epoch_).first_round);
  membership.set_last_round(last_round_);
  if (graph_epoch_) membership.set_graph_epoch(*graph_epoch_);
  *membership.mutable_notes() = notes_;
  for (size_t i = 0; i < entries_.size(); ++i) {
    v1::Membership::Member& member = *membership.add_member();
    member.set_index(static_cast<int32_t>(i));
    member.set_name(entries_[i].name);
    member.set_address(entries_[i].address);
    member.set_incarnation(entries_[i].incarnation);
    member.set_since(entries_[i].since);
    if (entries_[i].resumes_from)
      *member.mutable_resumes_from() = *entries_[i].resumes_from;
    if (entries_[i].part) member.set_part(*entries_[i].part);
    member.set_keeps_checkpoints(entries_[i].keeps_checkpoints());
  }
  return membership;
}

int PeerTable::IndexOf(const std::string& name) const {
  const auto it = index_of_.find(name);
  return it == index_of_.end() ? -1 : it->second;
}

const std::vector<std::string>* PeerTable::NamesIn(int64_t epoch) const {
  const auto it = epochs_.find(epoch);
  return it == epochs_.end() ? nullptr : &it->second.names;
}

std::vector<std::string> PeerTable::MembersOf(int64_t round) const {
  for (auto it = epochs_.rbegin(); it != epochs_.rend(); ++it) {
    if (it->second.first_round <= round || std::next(it) == epochs_.rend()) {
      return it->second.names;
    }
  }
  return {};
}

int64_t PeerTable::FirstRoundOf(const PeerEntry& entry) const {
  if (entry.since == 0) return 1;
  const auto it = epochs_.find(entry.since);
  return it == epochs_.end() ? 1 : it->second.first_round;
}

bool PeerTable::Counts(const std::string& name,
                       const v1::PeerReport& report) const {
  if (IndexOf(name) < 0 && !gone_.contains(name)) return false;
  for (auto it = epochs_.upper_bound(report.epoch()); it != epochs_.end();
       ++it) {
    const std::vector<std::string>& names = it->second.names;
    if (std::find(names.begin(), names.end(), name) == names.end()) {
      return report.round() < it->second.first_round;
    }
  }
  const int index = IndexOf(name);
  if (index < 0) return false;  // it claims an epoch that it is not in
  // A member, but perhaps as another process than the one that tells.
  const PeerEntry& entry = entries_[index];
  return report.epoch() >= entry.since || report.round() < FirstRoundOf(entry);
}

std::vector<std::string> PeerTable::ReadyNames() const {
  std::vector<std::string> names;
  for (const auto& [name, peer] : gathering_) {
    if (!peer.address.empty()) names.push_back(name);
  }
  return names;
}

int PeerTable::ready() const {
  return static_cast<int>(std::count_if(
      gathering_.begin(), gathering_.end(),
      [](const auto& item) { return !item.second.address.empty(); }));
}

int PeerTable::done() const {
  return static_cast<int>(
      std::count_if(entries_.begin(), entries_.end(),
                    [](const PeerEntry& e) { return e.done.has_value(); }));
}

bool PeerTable::AnyHasModel() const {
  return std::any_of(entries_.begin(), entries_.end(), [](const PeerEntry& e) {
    return !e.lost && e.has_model();
  });
}

PeerEntry::Process PeerTable::BestWithModel() const {
  std::optional<PeerEntry::Process> best;
  for (const PeerEntry& entry : entries_) {
    if (entry.has_model() && (!best || entry.process < *best))
      best = entry.process;
  }
  // A coordinator that was started anew may not know yet who has it.
  return best.value_or(PeerEntry::kMayLive);
}

int PeerTable::lost() const {
  return static_cast<int>(std::count_if(
      entries_.begin(), entries_.end(),
      [](const PeerEntry& e) { return e.lost && !e.done.has_value(); }));
}

}  // namespace parley
