#include "server/run/reception.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/wire/final_model.h"
#include "common/wire/offer.h"
#include "common/wire/protocol.h"
#include "server/run/farewell.h"

namespace parley {
namespace {

constexpr int kMaxStrikes = 10;  // messages that make no sense, of one session

// How long a coordinator that is about to exit waits for downloads, besides the
// time that the model takes at this rate.
constexpr absl::Duration kDeliveryTime = absl::Minutes(30);
constexpr int64_t kDeliveryBytesPerSecond = 1 << 20;

// For people.
std::string NameOf(const Session& session) {
  return Printable(session.client.empty() ? session.peer.address
                                          : session.client);
}

}  // namespace

Reception::Reception(v1::ServerMessage welcome, absl::Duration lease,
                     Registry* registry, RunOutbox* out,
                     std::function<void(Client&)> on_disconnected,
                     RunOrigin origin)
    : welcome_(std::move(welcome)),
      origin_(std::move(origin)),
      lease_(lease),
      registry_(registry),
      out_(out),
      on_disconnected_(std::move(on_disconnected)),
      sessions_(lease_,
                absl::Milliseconds(welcome_.registered().heartbeat_ms())) {}

void Reception::Open(event::SessionOpened& e) {
  if (closed_ && !Lingers()) return Dismiss(e.session, false);
  const auto crowded_out =
      sessions_.Open(e.session, std::move(e.peer), out_->now);
  if (!crowded_out) return;
  const absl::Status why = SessionTable::CrowdedOut();
  out_->Goodbye(*crowded_out, why.message(), false, true);
  End(*crowded_out, why);
}

void Reception::Identify(Session& session, const v1::Register& hello) {
  sessions_.Register(session, hello.name());
  session.wants_final_model =
      absl::c_linear_search(hello.features(), kFinalModelFeature);
}

absl::Time Reception::Defer(SessionId id, absl::string_view reason) {
  v1::ServerMessage message;
  message.mutable_notice()->set_text(std::string(reason));
  out_->Send(id, std::move(message));
  sessions_.Extend(id, out_->now);
  return out_->now + std::min(lease_ / 2, absl::Seconds(10));
}

void Reception::Forget(SessionId id) {
  downloading_.erase(id);
  const Session* const session = sessions_.Find(id);
  if (session == nullptr) return;
  const std::string name = session->client;
  SetDecided(id, *session);
  sessions_.Erase(id);
  Client* const client = registry_->Find(name);
  if (client == nullptr || client->session != id) return;
  registry_->Disconnect(*client, out_->now);
  absentees_.Add(name, out_->now);
  if (on_disconnected_) on_disconnected_(*client);
}

void Reception::End(SessionId id, absl::Status why) {
  if (sessions_.Find(id) == nullptr) return;
  out_->EndSession(id, std::move(why));
  Forget(id);
}

void Reception::Refuse(SessionId id, const Session& session,
                       const absl::Status& why, const std::string& name) {
  out_->Warn(absl::StrCat(
      name.empty() ? "" : absl::StrCat(Printable(name), " at "),
      NameOf(session), " was refused: ", Printable(why.message())));
  out_->Goodbye(id, why.message(), false,
                absl::IsResourceExhausted(why) || absl::IsUnavailable(why));
  End(id, why);
}

void Reception::Strike(SessionId id, Session& session, absl::string_view what) {
  out_->Warn(absl::StrCat("ignoring an invalid message from ", NameOf(session),
                          ": ", what));
  if (++session.strikes < kMaxStrikes) return;
  out_->Goodbye(
      id,
      absl::StrCat("the client sent too many invalid messages; the last one: ",
                   what),
      false, false);
  End(id,
      absl::InvalidArgumentError("the client sent too many invalid messages"));
}

Reception::Heard Reception::Hear(const event::MessageReceived& e) {
  Session* const session = sessions_.Find(e.session);
  if (session == nullptr) return {};  // crossed its end
  if (!sessions_.Spend(*session, out_->now)) {
    const absl::Status why = sessions_.TooFast();
    out_->Warn(absl::StrCat(NameOf(*session), " sent ", why.message()));
    out_->Goodbye(e.session, why.message(), false, true);
    End(e.session, why);
    return {};
  }
  const v1::ClientMessage& message = e.message;
  if (message.has_register_()) {
    if (message.run().empty() || message.run() == out_->run()) {
      if (holds_back_) {
        const std::string& name = message.register_().name();
        absentees_.Remove(name);
        awaited_.erase(name);
        if (closed_) {
          Forget(e.session);
          Dismiss(e.session,
                  absl::c_linear_search(message.register_().features(),
                                        kFinalModelFeature));
        }
        return {};
      }
      return {session, nullptr};
    }
    Refuse(e.session, *session,
           absl::NotFoundError(absl::StrCat("this coordinator's run is '",
                                            out_->run(), "', not '",
                                            Printable(message.run()), "'")));
    return {};
  }
  if (IsUndecided(e.session, *session)) return HearUndecided(e, *session);
  Client* const client = registry_->Find(session->client);
  if (session->client.empty() || client == nullptr) {
    Refuse(e.session, *session,
           absl::FailedPreconditionError(
               "protocol error (a bug or a Parley version mismatch): the first "
               "message of a session must be Register"));
    return {};
  }
  if (message.run() != out_->run() || message.term() != out_->term()) {
    Strike(e.session, *session,
           "it was meant for another run, or for the coordinator before its "
           "restart");
    return {};
  }
  registry_->Renew(*client, out_->now);
  if (message.has_leave() && message.leave().unfit()) {
    registry_->misfits().Add(client->name, message.leave());
  } else if (message.has_leave()) {
    registry_->misfits().Restart();
  } else if (message.has_update_ready() || message.has_peer_reports()) {
    registry_->misfits().Clear();
    warnings_.Add(client->name, message);
  }
  return {session, client};
}

std::optional<Admission> Reception::Admit(SessionId id, Session& session,
                                          const v1::Register& request,
                                          const absl::Status& fits) {
  if (!session.client.empty() && session.client != request.name()) {
    Strike(id, session,
           "the client tried to register again under a different name");
    return std::nullopt;
  }
  absl::Status allowed = fits;
  if (allowed.ok() && session.client.empty() &&
      absl::c_linear_search(request.features(), kReviewsFeature)) {
    allowed = Offer(id, session, request);
    if (allowed.ok()) return std::nullopt;
  }
  SetDecided(id, session);
  const auto admission =
      allowed.ok() ? registry_->Admit(id, request,
                                      session.peer.certificate_name, out_->now)
                   : absl::StatusOr<Admission>(allowed);
  if (!admission.ok()) {
    const absl::Status& why = admission.status();
    // Not who is nobody here, whatever the run is.
    if ((absl::IsFailedPrecondition(why) || absl::IsInvalidArgument(why)) &&
        CheckIdentity(request, session.peer.certificate_name).ok()) {
      registry_->misfits().Add(request.name(), why.message(),
                               registry_->Asks(request));
    }
    Refuse(id, session, why, session.client.empty() ? request.name() : "");
    return std::nullopt;
  }
  Client& client = *admission->client;
  client.certificate_end = session.peer.certificate_end;
  absentees_.Remove(client.name);
  sessions_.Register(session, client.name);
  if (admission->displaced != 0) {
    End(admission->displaced,
        absl::AbortedError("the same client connected again, so its older "
                           "connection was closed"));
  }
  SendWelcome(client);
  return *admission;
}

absl::Status Reception::Offer(SessionId id, Session& session,
                              const v1::Register& request) {
  PARLEY_RETURN_IF_ERROR(
      registry_->Check(request, session.peer.certificate_name));
  const auto earlier = undecided_.find(request.name());
  if (earlier != undecided_.end()) {
    if (sessions_.Find(earlier->second)->offered_to != request.incarnation()) {
      return NameTaken(request.name());
    }
  } else if (std::ssize(undecided_) >= registry_->max_clients()) {
    return absl::ResourceExhaustedError(
        absl::StrCat(undecided_.size(),
                     " clients are already reviewing or holding the run, which "
                     "is the limit (limits.clients)"));
  }
  registry_->ClearLost(request.name());
  session.offered_to = request.incarnation();
  sessions_.Register(session, request.name());
  SetUndecided(id, session);
  v1::ServerMessage offer = welcome_;
  offer.mutable_registered()->set_run_id(origin_.first_run_id);
  offer.mutable_registered()->set_submitted_by(origin_.submitted_by);
  out_->Send(id, std::move(offer));
  return absl::OkStatus();
}

Reception::Heard Reception::HearUndecided(const event::MessageReceived& e,
                                          Session& session) {
  // Anything else is a heartbeat, or was sent before the client stepped out.
  if (!e.message.has_leave()) return {};
  const v1::Leave& leave = e.message.leave();
  const std::string name = session.client;
  if (leave.unfit() && !leave.temporary()) {
    SetDecided(e.session, session);
    registry_->misfits().Add(name, leave);
  }
  // A client that has reconnected is still registered.
  Client* const client = registry_->Find(name);
  if (client != nullptr && client->incarnation == session.offered_to) {
    End(client->session, absl::AbortedError("the client has left the run"));
    return {&session, client};
  }
  out_->Say(absl::StrCat(
      name, leave.temporary() ? " holds the run: " : " declined the run: ",
      Printable(leave.reason())));
  OnLeave(e.session, leave);
  return {};
}

void Reception::OnLeave(SessionId id, const v1::Leave& leave) {
  const Session* const session = sessions_.Find(id);
  if (session == nullptr || session->offered_to == 0 || !leave.temporary()) {
    return End(id, absl::OkStatus());
  }
  SetUndecided(id, *session);
  registry_->misfits().Hold(session->client, leave);
}

bool Reception::IsUndecided(SessionId id, const Session& session) const {
  const auto it = undecided_.find(session.client);
  return it != undecided_.end() && it->second == id;
}

void Reception::SetUndecided(SessionId id, const Session& session) {
  const auto earlier = undecided_.find(session.client);
  if (earlier != undecided_.end() && earlier->second != id) {
    End(earlier->second,
        absl::AbortedError("the same client connected again, so its older "
                           "connection was closed"));
  }
  undecided_[session.client] = id;
}

void Reception::SetDecided(SessionId id, const Session& session) {
  if (!IsUndecided(id, session)) return;
  undecided_.erase(session.client);
  registry_->misfits().Release(session.client);
}

std::vector<Client*> Reception::SortParts() {
  std::vector<Client*> changed = registry_->SortParts();
  for (const Client* client : changed) SendWelcome(*client);
  return changed;
}

void Reception::SendWelcome(const Client& client) {
  // Copying `welcome_` as a whole would copy the run's configuration by
  // reflection, which is much slower than Registered's copy constructor.
  v1::ServerMessage welcome;
  welcome.set_allocated_registered(new v1::Registered(welcome_.registered()));
  welcome.mutable_registered()->set_token(client.token);
  if (client.part) welcome.mutable_registered()->set_part(*client.part);
  out_->Send(client, std::move(welcome));
}

void Reception::Expire(
    absl::FunctionRef<void(const std::string& name, const std::string& reason)>
        lose) {
  while (const Client* client = registry_->NextExpired(out_->now)) {
    const std::string name = client->name;
    const SessionId session = client->session;
    const bool is_device = client->is_device;
    if (session != 0) {
      out_->Goodbye(session,
                    "timed out: no heartbeat arrived from the client within "
                    "limits.lease_seconds",
                    false, true);
      End(session,
          absl::DeadlineExceededError("no heartbeat arrived from the client "
                                      "within limits.lease_seconds"));
    }
    if (!is_device) registry_->MarkLost(name);  // A device need not return.
    lose(name, absl::StrCat("is lost: no heartbeat for ",
                            absl::FormatDuration(lease_)));
    registry_->misfits().Restart();
  }
  while (const auto id = sessions_.NextSilent(out_->now)) {
    out_->Goodbye(*id, "timed out waiting for the client to register", false,
                  true);
    End(*id, absl::DeadlineExceededError(
                 "timed out waiting for the client to register"));
  }
}

absl::Time Reception::NextTimer() const {
  return std::min(registry_->NextExpiry(), sessions_.NextTimer());
}

void Reception::Close(v1::Goodbye goodbye, Linger linger) {
  holds_back_ = true;
  closed_ = std::move(goodbye);
  fleet_ = linger.fleet;
  if (linger.time > absl::ZeroDuration() || linger.delivers) {
    deliver_until_ =
        out_->now + kDeliveryTime +
        absl::Seconds(linger.model_bytes / kDeliveryBytesPerSecond);
  }
  DismissAll();
  linger_until_ = out_->now + linger.time;
  awaits_anybody_ = linger.anybody;
  awaited_ = absentees_.Names(out_->now);
}

void Reception::Dismiss(SessionId id, bool wants_final_model) {
  v1::Goodbye goodbye = *closed_;
  if (!wants_final_model) goodbye.clear_final_model();
  goodbye.set_results(goodbye.final_model() == v1::Goodbye::OFFERED);
  if (fleet_ && wants_final_model) {
    out_->Send(id, OfferFinalModel(out_->run(), *fleet_, absl::ZeroDuration()));
  }
  out_->Goodbye(id, goodbye);
  if (goodbye.final_model() == v1::Goodbye::OFFERED &&
      out_->now < deliver_until_) {
    downloading_.insert(id);
  } else {
    out_->EndSession(id, absl::OkStatus());
  }
}

void Reception::DismissAll() {
  for (const auto& [id, session] : sessions_.all()) {
    const Client* const client = registry_->Find(session.client);
    Dismiss(id, client != nullptr ? client->wants_final_model
                                  : session.wants_final_model);
  }
  sessions_.Clear();
  undecided_.clear();
}

bool Reception::TakeDeserted() {
  if (!closed_ || Lingers() || Delivers() || std::exchange(deserted_, true))
    return false;
  Hurry();
  DismissAll();  // who has not registered yet
  for (const SessionId id : std::exchange(downloading_, {})) {
    out_->EndSession(id, absl::OkStatus());
  }
  return true;
}

}  // namespace parley
