#include "server/rendezvous/gossip_progress.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/rendezvous/gossip_end.h"

namespace parley {
namespace {

constexpr int kMaxClients = 200;  // of a status
constexpr size_t kMaxListed = 16;

}  // namespace

v1::RunStatus GossipProgress::Status(const std::optional<RunEnd>& end,
                                     size_t registered) const {
  v1::RunStatus status;
  status.set_run(run_);
  status.set_rounds(rounds_);
  status.set_state(v1::WAITING);
  if (end) {
    status.set_state(end->first);
    status.set_detail(end->second);
    status.set_round(ledger_.told());
    if (peers_.begun()) {
      status.set_phase("gossip");
      status.set_asked(peers_.peers());
      status.set_done(peers_.done());
      if (const int models = ModelsOf(peers_); models > 1) {
        status.set_models(models);
      }
    }
  } else if (!peers_.begun()) {
    status.set_detail(WaitsFor(registered));
    status.set_awaited(peers_.peers() - peers_.ready());
  } else {
    status.set_state(v1::RUNNING);
    status.set_phase("gossip");
    status.set_detail(problems_.empty() ? figures_.caption() : FirstProblem());
    status.set_round(std::min(ledger_.told() + 1, rounds_));
    int32_t done = 0;
    for (const PeerEntry& entry : peers_.entries()) {
      done += ledger_.latest(entry.name) >= status.round();
    }
    status.set_asked(peers_.peers());
    status.set_done(done);
  }
  figures_.WriteTo(&status);
  status.set_clients(static_cast<int32_t>(registered));
  DescribePeers(&status);
  return status;
}

void GossipProgress::DescribePeers(v1::RunStatus* status) const {
  if (!peers_.begun()) return;
  const auto add = [&](const std::string& name, const std::string& state,
                       const std::string& reason) {
    if (status->client_size() >= kMaxClients) return;
    v1::ClientStatus& client = *status->add_client();
    client.set_name(name);
    client.set_progress(
        static_cast<double>(std::min(ledger_.latest(name), rounds_)) /
        static_cast<double>(rounds_));
    client.set_state(state);
    client.set_reason(reason);
    if (state == "lost")
      client.mutable_cause()->set_code(v1::Cause::CLIENT_GONE);
  };
  for (const PeerEntry& entry : peers_.entries()) {
    const int64_t round = std::min(ledger_.latest(entry.name) + 1, rounds_);
    add(entry.name,
        entry.done   ? "done"
        : entry.lost ? "lost"
                     : absl::StrCat("round ", round),
        entry.reason);
  }
  for (const PeerEntry& entry : peers_.waiting()) {
    if (peers_.IndexOf(entry.name) < 0) add(entry.name, "waiting to join", "");
  }
  for (const auto& [name, reason] : peers_.gone()) {
    if (!peers_.Waits(name)) add(name, "lost", reason);
  }
}

void GossipProgress::SetProblem(const std::string& name, std::string text) {
  if (text.empty()) {
    problems_.erase(name);
  } else {
    problems_[name] = std::move(text);
  }
}

std::string GossipProgress::FirstProblem() const {
  const auto& [name, text] = *problems_.begin();
  return absl::StrCat(name, " ", text);
}

std::string GossipProgress::WaitsFor(size_t registered) const {
  if (!peers_.begun()) {
    // Those that have registered only need a moment to get ready.
    const int absent = peers_.peers() - static_cast<int>(registered);
    const int missing = absent > 0 ? absent : peers_.peers() - peers_.ready();
    // The run need not know who is missing, but its user can tell from these.
    const std::vector<std::string> ready = peers_.ReadyNames();
    const bool lists = !ready.empty() && ready.size() <= kMaxListed;
    return absl::StrCat(
        "waiting for ", missing, " more peer", missing == 1 ? "" : "s", wanted_,
        " (", registered, " of ", peers_.peers(), " registered, ", ready.size(),
        " ready)", lists ? "; ready: " + absl::StrJoin(ready, ", ") : "");
  }
  std::string names;
  int more = 0;
  const int64_t round = std::min(ledger_.told() + 1, rounds_);
  for (const PeerEntry& entry : peers_.entries()) {
    // Whoever has told the last round has yet to tell of the end.
    const bool told = round < rounds_ && round != peers_.last_round() &&
                      ledger_.latest(entry.name) >= round;
    if (entry.done || told) continue;
    if (names.size() > 100) {
      ++more;
      continue;
    }
    absl::StrAppend(&names, names.empty() ? "" : ", ", entry.name,
                    entry.lost ? " (lost)" : "");
  }
  if (names.empty()) names = "the result to reach the coordinator";
  return absl::StrCat("round ", round, ": waiting for ", names,
                      more == 0 ? "" : absl::StrCat(" and ", more, " more"),
                      problems_.empty() ? "" : "; " + FirstProblem());
}

}  // namespace parley
