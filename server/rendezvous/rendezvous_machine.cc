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
#include "common/wire/failure.h"
#include "server/registry/welcome.h"
#include "server/rendezvous/peer_report_check.h"
#include "server/rendezvous/rendezvous_machine_impl.h"

namespace parley {
namespace {

constexpr size_t kMaxNoticeBytes = 1000;

// Parts stay with the peers that had them. In later epochs indices do not tell
// them: peers that come back say themselves which they have.
RegistryOptions ToRegistryOptions(const RendezvousMachineOptions& options) {
  RegistryOptions registry = RegistryOptionsOf(options.config, options.run,
                                               options.term, options.token_key);
  absl::c_copy(options.model_features,
               std::back_inserter(registry.required_features));
  if (registry.parts == 0 || !options.membership ||
      options.membership->epoch() > 0) {
    return registry;
  }
  for (const v1::Membership::Member& member : options.membership->member()) {
    registry.reserved_parts[member.name()] = member.index();
  }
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
  if (peers_.last_round() > 0) epochs_.EndAfter(peers_.last_round());
  if (peers_.epoch() > 0) {
    NoteContraction(options_.membership->first_round());
  } else {
    contractions_[1] = options_.contraction;
  }
}

std::vector<RendezvousEffect> RendezvousMachine::Impl::Step(
    RendezvousEvent event, absl::Time now) {
  out_.now = std::max(out_.now, now);
  if (back_by_ == absl::InfinitePast()) {
    back_by_ = now + std::max(reception_.lease(), kComeBack);
    begun_at_ = now;
  }
  std::visit([&](auto& e) { On(e); }, event);
  if (ended_) return out_.Take();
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
  ChangeEpochIfDue();
  TellRounds();
  if (!end_ && peers_.begun()) {
    const bool robust = TraitsOf(AlgorithmOptionsOf(options_.config)).robust;
    end_ = EndOf(peers_, robust);
    if (end_ && peers_.last_round() > 0 && peers_.lost() == 0 &&
        end_->first == v1::FINISHED) {
      end_->second = reached_ + (robust ? kOwnModelsNote : "");
    }
    if (end_ && end_->first == v1::FAILED && NoneHasAverage(peers_)) {
      out_.Add(effect::OfferAverage{});
    }
  }
  if (!end_) EndIfModelIsGone();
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

// ------------------------------------------------------------------ sessions

void RendezvousMachine::Impl::On(event::MessageReceived& e) {
  const auto [session, client] = reception_.Hear(e);
  if (session == nullptr) return;
  const v1::ClientMessage& message = e.message;
  if (client == nullptr) {
    OnRegister(e.session, *session, message.register_());
    return OnNotice(message.register_().name(), e);
  }
  OnNotice(client->name, e);
  if (ended_ && !message.has_leave()) return;
  switch (message.kind_case()) {
    case v1::ClientMessage::kHeartbeat:
      return;
    case v1::ClientMessage::kPeerReports:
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
  progress_.SetUnreachable(
      name, e.message.notice().kind() == v1::SiteNotice::PEER_UNREACHABLE
                ? Printable(e.message.notice().text(), kMaxNoticeBytes)
                : "");
  waits_for_.clear();
  owes_ = true;
}

// -------------------------------------------------------------- registration

void RendezvousMachine::Impl::OnRegister(SessionId id, Session& session,
                                         const v1::Register& request) {
  absl::Status fits = CheckIdentity(request, session.peer.certificate_name);
  if (fits.ok()) fits = CheckPeer(request, options_.config, peers_);
  if (fits.ok() && options_.membership && request.wants_part() &&
      !request.has_part() && peers_.IndexOf(request.name()) < 0 &&
      back_by_ != absl::InfiniteFuture()) {
    // Only its peers know who has which part by now.
    fits = absl::UnavailableError(
        "the coordinator has just restarted; new peers must wait while the "
        "previous ones "
        "reconnect");
  }
  const auto admission = reception_.Admit(id, session, request, fits);
  if (!admission) return;
  diverged_.erase(admission->client->name);
  const Client& client = *admission->client;
  if (admission->kind == Admission::Kind::kNew) {
    out_.Say(absl::StrCat(client.name, " joined, ", registry_.size(), " of ",
                          peers_.peers(), " peers"));
  }
  const PeerTable::Change change = peers_.Register(request, client.part);
  if (!peers_.begun() || request.peer_address().empty()) return;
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
  v1::ServerMessage message;
  *message.mutable_membership() = peers_.membership();
  out_.Send(client, std::move(message));
}

RoundLedger RendezvousMachine::Impl::MakeLedger(int64_t told_rounds) const {
  const bool pairs = TraitsOf(AlgorithmOptionsOf(options_.config)).pairs;
  RoundLedger ledger(peers_.MembersOf(1), rounds_, told_rounds,
                     /*in_step=*/!pairs, options_.config.model());
  if (peers_.last_round() > 0) ledger.EndAfter(peers_.last_round());
  return ledger;
}

void RendezvousMachine::Impl::BeginIfReady() {
  if (!peers_.begun() && peers_.ready() == peers_.peers()) {
    for (const Client* client : reception_.SortParts()) {
      peers_.ChangePart(client->name, *client->part);
    }
  }
  if (!peers_.Begin()) return;
  ledger_ = MakeLedger(0);
  begun_at_ = out_.now;
  out_.Say(absl::StrCat("all ", peers_.peers(), " peers are ready"));
  TellMembership();
}

void RendezvousMachine::Impl::TellMembership() {
  v1::JournalRecord record;
  *record.mutable_membership() = peers_.membership();
  v1::ServerMessage message;
  *message.mutable_membership() = record.membership();
  out_.Add(effect::Record{std::move(record)});
  for (const PeerEntry& entry : peers_.entries()) {
    const Client* const client = registry_.Find(entry.name);
    if (client != nullptr) out_.Send(*client, message);
  }
}

void RendezvousMachine::Impl::OnLeave(SessionId id, const std::string& name,
                                      const v1::Leave& leave) {
  Lose(name, absl::StrCat("left", leave.reason().empty() ? "" : ": ",
                          Printable(leave.reason())));
  if (CauseOf(leave).code() == v1::Cause::DIVERGED) diverged_.insert(name);
  if (const int index = peers_.IndexOf(name); index >= 0) {
    PeerEntry::Process& process = peers_.entries()[index].process;
    if (process == PeerEntry::kMayLive) process = PeerEntry::kLeft;
  }
  reception_.OnLeave(id, leave);
}

// The model is in the peers' memory alone. Those that were replaced get some
// time to take their names back.
void RendezvousMachine::Impl::EndIfModelIsGone() {
  const PeerEntry::Process best = peers_.lost() == peers_.peers()
                                      ? peers_.BestWithModel()
                                      : PeerEntry::kMayLive;
  if (best == PeerEntry::kMayLive) {
    model_gone_at_ = absl::InfiniteFuture();
    return;
  }
  model_gone_at_ = std::min(model_gone_at_,
                            out_.now + std::max(reception_.lease(), kComeBack));
  if (best == PeerEntry::kReplaced && out_.now < model_gone_at_) return;
  end_ = {v1::FAILED,
          absl::StrCat("no remaining peer has the model: ", SayLost(peers_))};
}

void RendezvousMachine::Impl::Lose(const std::string& name,
                                   const std::string& reason) {
  registry_.Remove(name);
  registry_.Yield(name);
  peers_.Lose(name, reason);
  progress_.SetUnreachable(name, "");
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
        peers_.Lose(entry.name, "did not reconnect");
      }
    }
  }
}

RendezvousMachine::RendezvousMachine(RendezvousMachineOptions options)
    : impl_(std::make_unique<Impl>(std::move(options))) {}

RendezvousMachine::~RendezvousMachine() = default;

std::vector<RendezvousEffect> RendezvousMachine::Step(RendezvousEvent event,
                                                      absl::Time now) {
  return impl_->Step(std::move(event), now);
}

}  // namespace parley
