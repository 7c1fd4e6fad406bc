#include "server/rendezvous/machine/peer_desk.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "server/rendezvous/peer_report_check.h"

namespace parley::rendezvous_parts {
namespace {

constexpr char kSurplusNotice[] =
    "the run has the peers that it needs to begin; waiting until it has begun";

}  // namespace

// Until the run begins, a registered client may still decline it and free its
// place. Surplus clients therefore wait. Those that have their own data then
// join like any peer that comes later, and the others find no part left.
absl::Status PeerDesk::CheckRoomFor(const std::string& name) const {
  if (state_.peers.Takes(name)) return absl::OkStatus();
  const std::string reason = absl::StrCat(
      "run ", state_.config().name(), " already has ", state_.peers.peers(),
      " peers, and cannot admit '", name, "'");
  if (state_.peers.begun() ||
      std::ssize(deferred_) >= state_.registry.max_clients())
    return absl::FailedPreconditionError(reason);
  return absl::UnavailableError(reason + " before it has begun");
}

void PeerDesk::AnswerSurplus(SessionId hurried) {
  for (auto it = deferred_.begin(); it != deferred_.end();) {
    auto& [request, due] = it->second;
    Session* const session = state_.reception.Find(it->first);
    if (session != nullptr && it->first != hurried && !state_.peers.begun() &&
        !state_.peers.Takes(request.name())) {
      if (state_.now() >= due)
        due = state_.reception.Defer(it->first, kSurplusNotice);
      ++it;
      continue;
    }
    if (session != nullptr)
      OnRegister(it->first, *session, request, /*may_defer=*/false);
    it = deferred_.erase(it);
  }
}

void PeerDesk::OnRegister(SessionId id, Session& session,
                          const v1::Register& request, bool may_defer) {
  absl::Status fits = CheckIdentity(request, session.peer.certificate_name);
  if (fits.ok()) fits = CheckPeer(request, state_.config(), state_.peers);
  if (fits.ok()) fits = CheckRoomFor(request.name());
  if (absl::IsUnavailable(fits) && may_defer) {
    // A client that waited to retry would be disconnected when the run begins,
    // and could miss the next run.
    deferred_[id] = {request, state_.reception.Defer(id, kSurplusNotice)};
    return;
  }
  if (fits.ok() && state_.options.membership && request.wants_part() &&
      !request.has_part() && state_.peers.IndexOf(request.name()) < 0 &&
      !state_.peers.gone().contains(request.name()) &&
      back_by_ != absl::InfiniteFuture()) {
    // Only its peers know who has which part by now.
    fits = absl::UnavailableError(
        "the coordinator has just restarted; new peers must wait while the "
        "previous ones reconnect");
  }
  const auto admission = state_.reception.Admit(id, session, request, fits);
  if (!admission) return;
  declined_.erase(admission->client->name);
  failed_.erase(admission->client->name);
  state_.diverged.erase(admission->client->name);
  stalled_.erase(admission->client->name);
  if (admission->kind != Admission::Kind::kResumed)
    state_.steps.Forget(admission->client->name);
  const Client& client = *admission->client;
  if (admission->kind == Admission::Kind::kNew) {
    state_.out.Say(absl::StrCat(
        client.name, " joined, ", state_.registry.size(), " of ",
        std::max<size_t>(state_.peers.peers(), state_.registry.size()),
        " peers"));
  }
  const PeerTable::Change change =
      state_.peers.Register(request, client.part, state_.now());
  if (request.peer_address().empty()) return;
  publisher_.Subscribe(client.name);
  if (!state_.peers.begun()) return;
  if (state_.Settings().awaits_verdicts())
    state_.peers.Find(client.name)->awaits_verdict = 0;
  if (state_.has_pairs()) NoteOwnCheckpoint(request);
  if (change == PeerTable::Change::kMoved) {
    state_.out.Say(
        absl::StrCat(client.name, " is now at ", request.peer_address()));
  } else if (change == PeerTable::Change::kWaits) {
    state_.out.Say(absl::StrCat(
        client.name, " is waiting to join when the peer list next changes"));
  }
}

// Peers that share no rounds have no common checkpoint either, so each resumes
// from its own.
void PeerDesk::NoteOwnCheckpoint(const v1::Register& request) {
  const v1::PeerStatus& status = request.peer_status();
  if (!request.has_peer_status() || status.has_running_epoch()) return;
  if (state_.ledger.told() == 0) return;
  const int64_t saved =
      status.checkpoint().empty() ? 0 : status.checkpoint().rbegin()->round();
  state_.NoteRestart(request.name(), state_.ledger.told(),
                     saved == 0 ? "another peer's model"
                                : absl::StrCat("its own step ", saved));
}

void PeerDesk::OnLeave(SessionId id, const std::string& name,
                       const v1::Leave& leave) {
  const uint64_t incarnation = state_.registry.Find(name)->incarnation;
  Lose(name, absl::StrCat("left", leave.reason().empty() ? "" : ": ",
                          Printable(leave.reason())));
  if (leave.cause().code() == v1::Cause::DIVERGED) state_.diverged.insert(name);
  if (leave.cause().code() == v1::Cause::DECLINED) declined_.insert(name);
  if (const int index = state_.peers.IndexOf(name); index >= 0) {
    if (leave.unfit() &&
        state_.peers.entries()[index].incarnation == incarnation)
      failed_.insert(name);
    PeerEntry::Process& process = state_.peers.entries()[index].process;
    if (process == PeerEntry::kMayLive) process = PeerEntry::kLeft;
  }
  state_.reception.OnLeave(id, leave);
}

void PeerDesk::Lose(const std::string& name, const std::string& reason) {
  state_.registry.Remove(name);
  state_.registry.Yield(name);
  state_.peers.Lose(name, reason, state_.now());
  state_.progress.SetProblem(name, "");
  state_.steps.Forget(name);
  stalled_.erase(name);
  state_.out.Say(absl::StrCat(name, " ", reason, "; ", state_.registry.size(),
                              " of ", state_.peers.peers(),
                              " peers are registered"));
}

void PeerDesk::Expire() {
  if (back_by_ == absl::InfinitePast()) {
    back_by_ = state_.now() +
               std::max(state_.reception.lease(), RendezvousMachine::kComeBack);
  }
  state_.reception.Expire(
      [this](const std::string& name, const std::string& reason) {
        Lose(name, reason);
      });
  if (state_.now() >= back_by_) {
    back_by_ = absl::InfiniteFuture();
    for (const PeerEntry& entry : state_.peers.entries()) {
      if (state_.registry.Find(entry.name) == nullptr && !entry.lost) {
        state_.registry.Yield(entry.name);
        state_.peers.Lose(entry.name, "did not reconnect", state_.now());
      }
    }
    for (const auto& [name, reason] : state_.peers.gone()) {
      if (state_.registry.Find(name) == nullptr) state_.registry.Yield(name);
    }
  }
}

void PeerDesk::UpdateConnections() {
  const auto update = [this](const std::string& name) {
    const Client* const client = state_.registry.Find(name);
    state_.peers.Find(name)->connected =
        client != nullptr && client->session != 0;
  };
  for (const PeerEntry& entry : state_.peers.waiting()) update(entry.name);
  for (PeerEntry& entry : state_.peers.entries()) {
    update(entry.name);
    const Misfits& misfits = state_.registry.misfits();
    const auto refusal = misfits.refusals().find(entry.name);
    const bool refused = refusal != misfits.refusals().end() &&
                         !misfits.Holds(entry.name) &&
                         !failed_.contains(entry.name) &&
                         state_.registry.Find(entry.name) == nullptr;
    entry.declined = refused || declined_.contains(entry.name);
    // After a restart, a site can decline without ever registering.
    if (refused && !entry.lost) {
      state_.registry.Yield(entry.name);
      state_.peers.Lose(entry.name, "cannot take part: " + refusal->second,
                        state_.now());
    }
  }
}

void PeerDesk::OnLoopHeartbeat(const Client& client,
                               const v1::Heartbeat& heartbeat) {
  const std::string& name = client.name;
  heartbeat.has_loop_position()
      ? state_.steps.OnWorking(name, heartbeat.loop_position(), state_.now())
      : state_.steps.OnWaiting(name, state_.now());
  const std::optional<std::string> silence =
      state_.steps.Silence(name, state_.now());
  if (!silence && stalled_.erase(name) > 0) {
    // It registers again, and joins like a peer that was cut off.
    return state_.reception.End(
        client.session,
        absl::UnavailableError(
            "the run went on while this site's loop stood still"));
  }
  const auto others =
      absl::c_count_if(state_.peers.entries(), [this](const PeerEntry& entry) {
        return !entry.lost && !state_.steps.Silence(entry.name, state_.now());
      });
  if (silence && state_.steps.HasStalled(name, state_.now()) && others > 0 &&
      stalled_.insert(name).second) {
    state_.peers.Lose(name, "has made " + *silence, state_.now());
  }
}

void PeerDesk::OnReported(const std::string& name) {
  if (!stalled_.contains(name)) state_.steps.OnWaiting(name, state_.now());
}

absl::Time PeerDesk::wake_at() const {
  absl::Time at = std::min(back_by_, state_.reception.NextTimer());
  for (const auto& [session, registration] : deferred_)
    at = std::min(at, registration.second);
  return at;
}

}  // namespace parley::rendezvous_parts
