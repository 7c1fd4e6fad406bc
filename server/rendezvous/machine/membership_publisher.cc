#include "server/rendezvous/machine/membership_publisher.h"

#include <utility>

namespace parley::rendezvous_parts {
namespace {

// A membership has no maps, so equal ones have equal bytes.
bool AreEqual(const v1::Membership& a, const v1::Membership& b) {
  return a.SerializeAsString() == b.SerializeAsString();
}

}  // namespace

MembershipPublisher::MembershipPublisher(RunState* state) : state_(*state) {
  if (state_.peers.begun()) recorded_ = state_.peers.membership();
}

void MembershipPublisher::Repeat() {
  for (auto& [name, version] : sent_) version = 0;
}

void MembershipPublisher::Record() {
  const PeerTable& peers = state_.peers;
  if (!peers.begun() ||
      std::exchange(revision_, peers.revision()) == peers.revision()) {
    return;
  }
  v1::JournalRecord record;
  *record.mutable_membership() = peers.membership();
  if (AreEqual(record.membership(), recorded_)) return;
  recorded_ = record.membership();
  is_outdated_ = true;
  state_.out.Add(effect::Record{std::move(record)});
}

void MembershipPublisher::UpdateMessage() {
  v1::Membership& current = *message_.mutable_membership();
  const bool paused = !state_.pause.empty();
  if (!std::exchange(is_outdated_, false) && current.paused() == paused) return;
  v1::Membership next = recorded_;
  next.clear_notes();
  for (v1::Membership::Member& member : *next.mutable_member()) {
    member.clear_part();
    member.clear_keeps_checkpoints();
  }
  *next.mutable_settings() = state_.Settings();
  next.set_paused(paused);
  next.set_version(current.version());
  if (AreEqual(next, current)) return;
  next.set_version(current.version() + 1);
  current = std::move(next);
}

// A peer that finds its name in the list would start in its old place. If the
// model is away, peers that join would then copy its initial one.
bool MembershipPublisher::IsWithheldFrom(const std::string& name) const {
  PeerTable& peers = state_.peers;
  if (!peers.Waits(name) || peers.IndexOf(name) < 0) return false;
  return peers.Find(name)->keeps_checkpoints() || !peers.AnyHasModel();
}

void MembershipPublisher::Publish() {
  if (!state_.peers.begun()) return;
  Record();
  UpdateMessage();
  const int64_t version = message_.membership().version();
  for (auto it = sent_.begin(); it != sent_.end();) {
    const auto entry = it++;
    if (entry->second == version) continue;
    const Client* const client = state_.registry.Find(entry->first);
    if (client == nullptr || client->session == 0) {
      sent_.erase(entry);  // It subscribes again when it returns.
    } else if (!IsWithheldFrom(entry->first)) {
      state_.out.Send(*client, message_);
      entry->second = version;
    }
  }
}

}  // namespace parley::rendezvous_parts
