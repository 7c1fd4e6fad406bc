#include "server/rendezvous/machine/run_state.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/features/rules/wanted_clients.h"
#include "common/features/run_gossip.h"
#include "server/registry/welcome.h"

namespace parley::rendezvous_parts {
namespace {

// Parts stay with the peers that had them. Journals of 0.5 and earlier state
// them only through the indices of the first epoch; after that, peers that come
// back say themselves which they have.
RegistryOptions ToRegistryOptions(const RendezvousMachineOptions& options) {
  RegistryOptions registry = RegistryOptionsOf(options.config, options.run,
                                               options.term, options.token_key);
  if (registry.parts == 0 || !options.membership) return registry;
  const v1::Membership& membership = *options.membership;
  std::map<int32_t, std::string> owners;
  for (const auto* members :
       {&membership.notes().former(), &membership.member()}) {
    for (const v1::Membership::Member& member : *members) {
      if (!member.has_part() &&
          (membership.epoch() > 0 || registry.shares_corpus))
        continue;
      owners[member.has_part() ? member.part() : member.index()] =
          member.name();
    }
  }
  for (const auto& [part, name] : owners) registry.reserved_parts[name] = part;
  return registry;
}

v1::ServerMessage MakePeerWelcome(const RendezvousMachineOptions& options) {
  v1::ServerMessage welcome =
      MakeWelcome(options.config, options.spec, options.run_id);
  if (options.start_file) {
    *welcome.mutable_registered()->mutable_start_file() = *options.start_file;
  }
  welcome.mutable_registered()->set_submitted_by(options.submitted_by);
  return welcome;
}

}  // namespace

RunState::RunState(RendezvousMachineOptions machine_options)
    : options(std::move(machine_options)),
      registry(ToRegistryOptions(options)),
      reception(MakePeerWelcome(options),
                absl::Seconds(config().limits().lease_seconds()), &registry,
                &out, /*on_disconnected=*/nullptr,
                {options.first_run_id, options.submitted_by}),
      peers(config().data().partition().parts(), has_pairs(),
            options.membership, options.told_rounds),
      progress(options.run, rounds, WantedText(config()), &peers, &ledger) {
  RestartLedger(options.told_rounds);
}

v1::PeerSettings RunState::Settings() const {
  v1::PeerSettings settings =
      PeerSettingsOf(config(), config().data().partition().parts());
  // Whoever remains may compute the average of a run that is being stopped.
  if (peers.notes().stopped()) settings.set_minimum_peers(1);
  return settings;
}

int RunState::MinimumToTrain() const {
  return MinimumPeers(config(), config().data().partition().parts());
}

// Peers that exchange in pairs end early after different steps.
int64_t RunState::LastRound() const {
  return peers.last_round() > 0 && !has_pairs() ? peers.last_round() : rounds;
}

int64_t RunState::CompletedRound() const {
  if (has_pairs() || peers.done() == 0) return LastRound();
  int64_t completed = rounds;
  for (const PeerEntry& entry : peers.entries()) {
    if (entry.done) completed = std::min(completed, entry.done->last_round());
  }
  return std::max(completed, LastRound());
}

int64_t RunState::LatestRound() const {
  std::vector<int64_t> latest;
  for (const PeerEntry& entry : peers.entries()) {
    if (!entry.lost) latest.push_back(ledger.latest(entry.name));
  }
  if (latest.empty()) return ledger.told();
  const auto middle = latest.begin() + (latest.size() - 1) / 2;
  std::nth_element(latest.begin(), middle, latest.end());
  return std::max(*middle, ledger.told());
}

void RunState::EndAfter(int64_t round, std::string reason, bool stopped) {
  peers.EndAfter(round, std::move(reason), stopped);
  ledger.EndAfter(LastRound());
}

void RunState::RestartLedger(int64_t told_rounds) {
  ledger = RoundLedger(peers.MembersOf(1), LastRound(), told_rounds,
                       /*in_step=*/!has_pairs(), config().model(),
                       config().gossip().weights());
}

void RunState::NoteRestart(const std::string& name, int64_t round,
                           const std::string& source) {
  const std::string text =
      absl::StrCat(name, " restarted in round ", round, " from ", source);
  out.Warn(text);
  peers.NoteLoss(round, text);
}

}  // namespace parley::rendezvous_parts
