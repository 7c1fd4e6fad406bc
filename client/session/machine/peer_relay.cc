#include "client/session/machine/peer_relay.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley::session_internal {

void PeerRelay::OnTrainerReady() {
  if (run_->config().has_gossip() && stage_ == Stage::kNone) {
    stage_ = Stage::kOpening;
    step_->Emit(session_effect::ListenForPeers{link_->server()});
  } else if (stage_ == Stage::kWaiting && membership_.member().empty()) {
    Announce();  // The peer is ready again, with another partition.
  }
  MaybeStart();
}

absl::Status PeerRelay::OnListens(const session_event::PeerListens& event) {
  if (stage_ != Stage::kOpening || link_->is_ending()) return absl::OkStatus();
  if (!event.address.ok()) return event.address.status();
  stage_ = Stage::kWaiting;
  request_->SetPeerAddress(*event.address);
  step_->Log(LogLevel::kInfo, "announcing this peer at " + *event.address);
  Announce();
  return absl::OkStatus();
}

// Registers again, now with the peer's address. If the client is not in the
// run, its next registration carries the address anyway.
void PeerRelay::Announce() {
  if (!link_->Is(LinkState::kJoined)) return;
  v1::ClientMessage message;
  *message.mutable_register_() = request_->message();
  AddStatus(*message.mutable_register_());
  link_->Send(std::move(message));
}

void PeerRelay::OnMembership(v1::Membership membership) {
  if (stage_ < Stage::kWaiting) return;
  std::optional<int64_t> since;  // Is set if this client is a member.
  epoch_ = membership.epoch();
  for (const v1::Membership::Member& member : membership.member()) {
    if (member.name() == run_->client().name()) since = member.since();
  }
  // A leaving peer follows new epochs too, so that it can hand over in them.
  if (stage_ == Stage::kRunning || stage_ == Stage::kLeaving) {
    if (since == since_) {
      return step_->Emit(session_effect::UpdatePeer{std::move(membership)});
    }
    if (stage_ == Stage::kLeaving) return;
  }
  const bool dropped = has_started() && since != since_;
  if (dropped) Stop();
  if (!since) {
    return step_->Log(dropped ? LogLevel::kWarning : LogLevel::kInfo,
                      absl::StrCat("the coordinator's peer list (version ",
                                   membership.epoch(),
                                   dropped ? ") has dropped this client"
                                           : ") does not include this client",
                                   "; waiting to be admitted"));
  }
  membership_ = std::move(membership);
  since_ = *since;
  MaybeStart();
}

void PeerRelay::MaybeStart() {
  if (stage_ != Stage::kWaiting || membership_.member().empty() ||
      !run_->has_trainer()) {
    return;
  }
  stage_ = Stage::kRunning;
  const bool resumes =
      absl::c_any_of(membership_.member(), [this](const auto& member) {
        return member.name() == run_->client().name() &&
               member.has_resumes_from();
      });
  step_->Log(LogLevel::kInfo,
             absl::StrCat(resumes      ? "resuming"
                          : since_ > 0 ? "joining"
                                       : "starting",
                          " gossip with ", membership_.member_size(),
                          " peers (peer list version ", membership_.epoch(),
                          ") at round ", membership_.first_round()));
  step_->Emit(session_effect::StartPeer{run_->registered(), membership_});
}

// The others have gone on without this peer, so its work since then is void. It
// starts again in the epoch that readmits it.
void PeerRelay::Stop() {
  stage_ = Stage::kWaiting;
  membership_.Clear();
  outbox_.Clear();
  step_->Emit(session_effect::EndPeer{});
}

void PeerRelay::OnJoined() {
  ForgetMembership();
  outbox_.Restart();
}

void PeerRelay::OnReported(v1::PeerReport report) {
  const int64_t dropped = outbox_.dropped();
  outbox_.Add(std::move(report));
  if (dropped > 0 || outbox_.dropped() == 0) return;
  step_->Log(LogLevel::kWarning,
             absl::StrCat("the metrics of more than ", PeerOutbox::kMaxReports,
                          " rounds are waiting to be sent to the coordinator; "
                          "dropping the oldest"));
}

void PeerRelay::OnStatusChanged(v1::PeerStatus status) {
  status_ = std::move(status);
  status_due_ = stage_ >= Stage::kWaiting;
}

v1::PeerStatus PeerRelay::Status() const {
  v1::PeerStatus status = status_;
  if (has_started()) status.set_running_epoch(epoch_);
  return status;
}

void PeerRelay::AddStatus(v1::Register& message) const {
  if (!message.peer_address().empty())
    *message.mutable_peer_status() = Status();
}

void PeerRelay::OnVerdict(const v1::PeerVerdict& verdict) {
  if (has_started()) step_->Emit(session_effect::JudgePeer{verdict});
}

void PeerRelay::OnResultRequest(const v1::ResultRequest& request) {
  if (stage_ == Stage::kDone) step_->Emit(session_effect::ReadResult{request});
}

void PeerRelay::OnResultRead(v1::ResultPiece piece) {
  if (!link_->Is(LinkState::kJoined)) return;
  v1::ClientMessage message;
  *message.mutable_result_piece() = std::move(piece);
  link_->Send(std::move(message));
}

bool PeerRelay::StartHandover(const std::string& reason) {
  if (stage_ != Stage::kRunning) return false;
  stage_ = Stage::kLeaving;
  leave_reason_ = reason;
  step_->Log(LogLevel::kInfo,
             "finishing a last round with the other peers before leaving");
  step_->Emit(session_effect::LeavePeer{reason});
  return true;
}

std::optional<PeerRelay::Departure> PeerRelay::OnEnded(
    session_event::PeerEnded event) {
  if (!has_started() || stage_ == Stage::kDone || link_->is_ending()) {
    return std::nullopt;
  }
  const absl::Status status = event.done.status();
  if (stage_ == Stage::kLeaving && absl::IsCancelled(status)) {
    step_->Log(LogLevel::kInfo, "left the gossip run");
    return Departure{leave_reason_, absl::OkStatus()};
  }
  if (!status.ok()) {
    return Departure{
        absl::StrCat("gossip failed on this peer: ", status.message()), status};
  }
  stage_ = Stage::kDone;
  done_at_ = step_->now();
  averaged_ = event.done->averaged();
  outbox_.SetDone(*std::move(event.done));
  step_->Log(LogLevel::kInfo, "completed the last round");
  return std::nullopt;
}

void PeerRelay::Poll() {
  if (status_due_ && step_->now() >= status_at_) {
    status_due_ = false;
    status_at_ = step_->now() + 2 * PeerOutbox::kPause;
    v1::ClientMessage message;
    *message.mutable_heartbeat()->mutable_peer_status() = Status();
    link_->Send(std::move(message));
  }
  while (auto message = outbox_.Next(step_->now())) {
    link_->Send(*std::move(message));
  }
}

absl::Time PeerRelay::wake_at() const {
  if (!link_->Is(LinkState::kJoined)) return absl::InfiniteFuture();
  return status_due_ ? std::min(status_at_, outbox_.next_at())
                     : outbox_.next_at();
}

absl::Time PeerRelay::give_up_at() const {
  if (stage_ != Stage::kDone) return absl::InfiniteFuture();
  absl::Duration patience = kFinalReportTimeout;
  if (run_->registered().more_runs()) {
    patience = link_->max_offline();  // The site has later runs to serve.
  } else if (run_->config().gossip().send_result() && averaged_) {
    patience = std::min(link_->max_offline(), kResultTimeout);
  }
  return std::max(link_->offline_since(), done_at_) + patience;
}

absl::Status PeerRelay::GiveUp() {
  step_->Log(
      LogLevel::kWarning,
      absl::StrCat("all rounds are done, but the coordinator is unreachable: "
                   "the metrics of ",
                   outbox_.kept(), " rounds could not be sent to it"));
  if (averaged_) return absl::OkStatus();
  return absl::UnavailableError(
      "this peer did not obtain the final average of all peers' models");
}

std::string PeerRelay::Describe() const {
  switch (stage_) {
    case Stage::kOpening:
      return "opening a port for other peers";
    case Stage::kRunning:
      return "training with the other peers";
    case Stage::kLeaving:
      return "finishing a last round before leaving";
    case Stage::kDone:
      return "completed the last round; waiting for the other peers";
    default:
      return "";
  }
}

}  // namespace parley::session_internal
