#include "server/rendezvous/rendezvous_machine.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/rules/wanted_clients.h"
#include "common/features/run_gossip.h"
#include "server/registry/welcome.h"
#include "server/rendezvous/peer_report_check.h"
#include "server/rendezvous/rendezvous_machine_impl.h"

namespace parley {
namespace {

constexpr size_t kMaxNoticeBytes = 1000;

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

RendezvousMachine::Impl::Impl(RendezvousMachineOptions options)
    : options_(std::move(options)),
      rounds_(options_.config.stop().rounds()),
      registry_(ToRegistryOptions(options_)),
      out_(options_.run, options_.term),
      reception_(MakePeerWelcome(options_),
                 absl::Seconds(options_.config.limits().lease_seconds()),
                 &registry_, &out_, /*on_disconnected=*/nullptr,
                 {options_.first_run_id, options_.submitted_by}),
      peers_(options_.config.data().partition().parts(),
             TraitsOf(AlgorithmOptionsOf(options_.config)).pairs,
             options_.membership, options_.told_rounds),
      epochs_(options_.config, &peers_),
      ledger_(MakeLedger(options_.told_rounds)),
      progress_(options_.run, rounds_, WantedText(options_.config), &peers_,
                &ledger_) {
  epochs_.EndAfter(LastRound());
  if (peers_.epoch() > 0) {
    NoteContraction(options_.membership->first_round());
  } else {
    contractions_[1] = options_.contraction;
  }
}

std::vector<RendezvousEffect> RendezvousMachine::Impl::Step(
    RendezvousEvent event, absl::Time now) {
  if (works_ && now > out_.now) worked_ += now - out_.now;
  out_.now = std::max(out_.now, now);
  if (back_by_ == absl::InfinitePast()) {
    back_by_ = now + std::max(reception_.lease(), kComeBack);
    begun_at_ = now;
  }
  std::visit([&](auto& e) { On(e); }, event);
  if (ended_) {
    DismissIfDeserted();
    return out_.Take();
  }
  if (options_.ended && !end_) {
    end_ = {options_.ended->state(), options_.ended->detail()};
  }
  if (out_.now >= timer_) timer_ = absl::InfiniteFuture();
  Expire();
  registry_.misfits().Look(registry_.size(), out_.now);
  if (NobodyFits() && out_.now >= registry_.misfits().gives_up_at()) {
    end_ = {v1::FAILED, registry_.misfits().Text()};
  }
  BeginIfReady();
  if (!end_ && !deferred_.empty()) {
    AnswerSurplus();
    BeginIfReady();
  }
  if (!end_ && peers_.begun()) {
    UpdateConnections();
    ResumeIfDue();
    UpdatePause();
    ChangeEpochIfDue();
    UpdatePause();
    EndIfOutOfTime();
  }
  TellRounds();
  if (!end_ && peers_.begun()) {
    SendVerdicts();
    EndIfDone();
  }
  if (!end_) EndIfModelIsGone();
  if (!end_) EndIfDiverged();
  if (end_) {
    TellLastRound();
    TellStatus();
    EndRun();
  } else {
    TellStatus();
    TellWaiting();
    SetTimer();
  }
  return out_.Take();
}

void RendezvousMachine::Impl::Rejudge(
    absl::FunctionRef<void(const TakeRound&)> read) {
  judge_ = GossipJudge(options_.config, Settings().evaluates_average());
  if (options_.config.privacy().has_dp())
    read([this](const RoundReport& report) { privacy_.Restore(report); });
  if (!Settings().awaits_verdicts()) return;
  read([this](const RoundReport& report) {
    if (report.round <= ledger_.told()) judge_.Add(report);
  });
}

// The peers end after a common round and average, unless this is a second
// request or the coordinator is about to be restarted.
void RendezvousMachine::Impl::On(event::StopRequested& e) {
  if (ended_) return reception_.Hurry();
  const bool at_once = e.resumes || e.state != v1::STOPPED || !peers_.begun() ||
                       peers_.notes().stopped();
  if (at_once) {
    end_ = {e.state, e.reason};
    resumes_ = e.resumes;
    return;
  }
  // Too few peers pause by themselves, before the others count as lost.
  const auto present = absl::c_count_if(peers_.entries(), [](const auto& peer) {
    return peer.connected && !peer.lost;
  });
  const bool trains = pause_.empty() && present >= Settings().minimum_peers();
  const int64_t last =
      trains ? SoonestLastRound() : std::max<int64_t>(LatestRound(), 1);
  EndAfter(std::min(last, LastRound()), e.reason, /*stopped=*/true);
}

// ------------------------------------------------------------------ sessions

void RendezvousMachine::Impl::On(event::MessageReceived& e) {
  if (!ended_) AnswerSurplus(e.session);
  const auto [session, client] = reception_.Hear(e);
  if (session == nullptr) return;
  const v1::ClientMessage& message = e.message;
  if (client == nullptr) {
    OnRegister(e.session, *session, message.register_());
    return OnNotice(message.register_().name(), e);
  }
  OnNotice(client->name, e);
  if (ended_ && !message.has_leave()) return;
  PeerEntry* const peer = peers_.Find(client->name);
  if (peer != nullptr && !peers_.Waits(peer->name)) peer->heard_at = out_.now;
  switch (message.kind_case()) {
    case v1::ClientMessage::kHeartbeat:
      if (options_.config.has_loop() && !message.heartbeat().has_peer_status())
        return WatchSteps(*client, message.heartbeat());
      if (peer == nullptr || !message.heartbeat().has_peer_status()) return;
      if (const absl::Status valid =
              CheckPeerStatus(message.heartbeat().peer_status());
          !valid.ok()) {
        return reception_.Strike(e.session, *session, valid.message());
      }
      peer->status = message.heartbeat().peer_status();
      return;
    case v1::ClientMessage::kResultPiece:
      return result_.OnPiece(client->name, message.result_piece());
    case v1::ClientMessage::kPeerReports:
      if (!stalled_.contains(client->name))
        steps_.OnWaiting(client->name, out_.now);
      return OnReports(e.session, *session, message.peer_reports());
    case v1::ClientMessage::kPeerDone:
      return OnDone(e.session, *session, message.peer_done());
    case v1::ClientMessage::kLeave:
      return OnLeave(e.session, std::string(client->name), message.leave());
    default:
      return reception_.Strike(
          e.session, *session,
          "protocol error (is the other side a different Parley version?): "
          "unexpected message type for a gossip run");
  }
}

void RendezvousMachine::Impl::OnNotice(const std::string& name,
                                       const event::MessageReceived& e) {
  const Client* const client = registry_.Find(name);
  if (!e.message.has_notice() || client == nullptr ||
      client->session != e.session) {
    return;
  }
  const v1::SiteNotice& notice = e.message.notice();
  const bool shown = notice.kind() == v1::SiteNotice::PEER_UNREACHABLE ||
                     notice.kind() == v1::SiteNotice::CANNOT_SAVE;
  progress_.SetProblem(name,
                       shown ? Printable(notice.text(), kMaxNoticeBytes) : "");
  waits_for_.clear();
  owes_ = true;
}

// -------------------------------------------------------------- registration

constexpr char kSurplusNotice[] =
    "the run has all its peers; waiting in case one of them declines";

// Until the run begins, a registered client may still decline it and free its
// place. Surplus clients therefore wait, and are refused only afterwards.
absl::Status RendezvousMachine::Impl::CheckRoomFor(const std::string& name) {
  const bool was_surplus = peers_.begun() && surplus_.erase(name) > 0;
  if (peers_.Takes(name) && !was_surplus) return absl::OkStatus();
  const std::string reason = absl::StrCat(
      "run ", options_.config.name(), " already has ", peers_.peers(),
      " peers, which is its limit, and cannot admit '", name, "'");
  if (peers_.begun() || std::ssize(surplus_) >= registry_.max_clients())
    return absl::FailedPreconditionError(reason);
  surplus_.insert(name);
  return absl::UnavailableError(reason + " unless one of them declines");
}

void RendezvousMachine::Impl::AnswerSurplus(SessionId hurried) {
  for (auto it = deferred_.begin(); it != deferred_.end();) {
    auto& [request, due] = it->second;
    Session* const session = reception_.Find(it->first);
    if (session != nullptr && it->first != hurried && !peers_.begun() &&
        !peers_.Takes(request.name())) {
      if (out_.now >= due) due = reception_.Defer(it->first, kSurplusNotice);
      ++it;
      continue;
    }
    if (session != nullptr)
      OnRegister(it->first, *session, request, /*may_defer=*/false);
    it = deferred_.erase(it);
  }
}

void RendezvousMachine::Impl::OnRegister(SessionId id, Session& session,
                                         const v1::Register& request,
                                         bool may_defer) {
  absl::Status fits = CheckIdentity(request, session.peer.certificate_name);
  if (fits.ok()) fits = CheckPeer(request, options_.config, peers_);
  if (fits.ok()) fits = CheckRoomFor(request.name());
  if (absl::IsUnavailable(fits) && may_defer) {
    // A client that waited to retry would be disconnected when the run begins,
    // and could miss the next run.
    deferred_[id] = {request, reception_.Defer(id, kSurplusNotice)};
    return;
  }
  if (fits.ok() && options_.membership && request.wants_part() &&
      !request.has_part() && peers_.IndexOf(request.name()) < 0 &&
      !peers_.gone().contains(request.name()) &&
      back_by_ != absl::InfiniteFuture()) {
    // Only its peers know who has which part by now.
    fits = absl::UnavailableError(
        "the coordinator has just restarted; new peers must wait while the "
        "previous ones "
        "reconnect");
  }
  const auto admission = reception_.Admit(id, session, request, fits);
  if (!admission) return;
  surplus_.erase(admission->client->name);
  declined_.erase(admission->client->name);
  failed_.erase(admission->client->name);
  diverged_.erase(admission->client->name);
  stalled_.erase(admission->client->name);
  if (admission->kind != Admission::Kind::kResumed)
    steps_.Forget(admission->client->name);
  const Client& client = *admission->client;
  if (admission->kind == Admission::Kind::kNew) {
    out_.Say(absl::StrCat(client.name, " joined, ", registry_.size(), " of ",
                          std::max<size_t>(peers_.peers(), registry_.size()),
                          " peers"));
  }
  const PeerTable::Change change =
      peers_.Register(request, client.part, out_.now);
  if (!peers_.begun() || request.peer_address().empty()) return;
  if (Settings().awaits_verdicts())
    peers_.Find(client.name)->awaits_verdict = 0;
  if (const v1::PeerStatus& status = request.peer_status();
      options_.config.gossip().has_ad_psgd() && request.has_peer_status() &&
      !status.has_running_epoch() && ledger_.told() > 0) {
    const int64_t saved =
        status.checkpoint().empty() ? 0 : status.checkpoint().rbegin()->round();
    NoteRestart(client.name, ledger_.told(),
                saved == 0 ? "the initial model"
                           : absl::StrCat("its own step ", saved));
    RecordMembership();
  }
  switch (change) {
    case PeerTable::Change::kMoved:
      out_.Say(
          absl::StrCat(client.name, " is now at ", request.peer_address()));
      return TellMembership();
    case PeerTable::Change::kWaits:
      out_.Say(absl::StrCat(
          client.name, " is waiting to join when the peer list next changes"));
      break;
    case PeerTable::Change::kNone:
      break;
  }
  SendMembership(client.name);
}

RoundLedger RendezvousMachine::Impl::MakeLedger(int64_t told_rounds) const {
  const bool pairs = TraitsOf(AlgorithmOptionsOf(options_.config)).pairs;
  RoundLedger ledger(peers_.MembersOf(1), rounds_, told_rounds,
                     /*in_step=*/!pairs, options_.config.model(),
                     options_.config.gossip().weights());
  ledger.EndAfter(LastRound());
  return ledger;
}

void RendezvousMachine::Impl::OnLeave(SessionId id, const std::string& name,
                                      const v1::Leave& leave) {
  const uint64_t incarnation = registry_.Find(name)->incarnation;
  Lose(name, absl::StrCat("left", leave.reason().empty() ? "" : ": ",
                          Printable(leave.reason())));
  if (leave.cause().code() == v1::Cause::DIVERGED) diverged_.insert(name);
  if (leave.cause().code() == v1::Cause::DECLINED) declined_.insert(name);
  if (const int index = peers_.IndexOf(name); index >= 0) {
    if (leave.unfit() && peers_.entries()[index].incarnation == incarnation)
      failed_.insert(name);
    PeerEntry::Process& process = peers_.entries()[index].process;
    if (process == PeerEntry::kMayLive) process = PeerEntry::kLeft;
  }
  reception_.OnLeave(id, leave);
}

void RendezvousMachine::Impl::Lose(const std::string& name,
                                   const std::string& reason) {
  registry_.Remove(name);
  registry_.Yield(name);
  peers_.Lose(name, reason, out_.now);
  progress_.SetProblem(name, "");
  steps_.Forget(name);
  stalled_.erase(name);
  out_.Say(absl::StrCat(name, " ", reason, "; ", registry_.size(), " of ",
                        peers_.peers(), " peers are registered"));
}

void RendezvousMachine::Impl::Expire() {
  reception_.Expire([this](const std::string& name, const std::string& reason) {
    Lose(name, reason);
  });
  if (out_.now >= back_by_) {
    back_by_ = absl::InfiniteFuture();
    for (const PeerEntry& entry : peers_.entries()) {
      if (registry_.Find(entry.name) == nullptr && !entry.lost) {
        registry_.Yield(entry.name);
        peers_.Lose(entry.name, "did not reconnect", out_.now);
      }
    }
    for (const auto& [name, reason] : peers_.gone()) {
      if (registry_.Find(name) == nullptr) registry_.Yield(name);
    }
  }
}

RendezvousMachine::RendezvousMachine(RendezvousMachineOptions options)
    : impl_(std::make_unique<Impl>(std::move(options))) {}

RendezvousMachine::~RendezvousMachine() = default;

void RendezvousMachine::Rejudge(
    absl::FunctionRef<void(const TakeRound&)> read) {
  impl_->Rejudge(read);
}

std::vector<RendezvousEffect> RendezvousMachine::Step(RendezvousEvent event,
                                                      absl::Time now) {
  return impl_->Step(std::move(event), now);
}

}  // namespace parley
