#include "server/rpc/session_reactor.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/rpc/status.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/wire/offer.h"
#include "common/wire/protocol.h"
#include "common/wire/protocol_version.h"
#include "server/rpc/caller.h"
#include "server/rpc/direct_service.h"
#include "server/run/dismissal.h"

namespace parley {
SessionReactor* SessionReactor::Open(grpc::CallbackServerContext* context,
                                     Coordinator* coordinator, Access* access,
                                     IssuedTickets* tickets, LiveCalls* calls,
                                     SiteDirectory* sites, bool pulses) {
  auto reactor = std::make_shared<SessionReactor>(context, coordinator, access,
                                                  tickets, calls);
  reactor->self_ = reactor;
  context->AddInitialMetadata(kProtocolKey, absl::StrCat(kProtocolVersion));
  reactor->pulses_ = pulses;
  const Caller& caller = reactor->caller();
  PeerIdentity peer = {.address = context->peer(),
                       .certificate_name = caller.name};
  SiteDirectory::Certificate certificate = {.name = caller.name};
  if (const auto chain = ParsePeerChain(caller.certificate); !chain.empty()) {
    peer.certificate_end = TimeOf(X509_get0_notAfter(chain[0].get()));
    certificate.end = absl::ToUnixSeconds(peer.certificate_end);
    certificate.begin =
        absl::ToUnixSeconds(TimeOf(X509_get0_notBefore(chain[0].get())));
  }
  if (sites != nullptr) {
    reactor->sites_ = sites;
    reactor->site_session_ = sites->Open(std::move(certificate));
  }
  if (const absl::Status allowed = access->Check(caller, reactor->action());
      !allowed.ok()) {
    {
      MutexLock lock(reactor->mu_);
      reactor->EndWithGoodbye(allowed);
    }
    reactor->ReportEnd(allowed);
    reactor->Advance();
    return reactor.get();
  }
  reactor->ticket_ = tickets->Issue(context, [session = reactor.get(),
                                              calls](IoThread* thread) {
    return std::make_shared<DirectService>(thread, calls, session->coordinator_,
                                           session->access_, session->caller());
  });
  reactor->message_ticket_ = tickets->Issue(
      context,
      [session = reactor.get(), calls](IoThread*) {
        return session->AcceptDirect(calls);
      },
      kMessageTicket);
  reactor->id_ = coordinator->OpenSession(std::move(peer), reactor);
  access->Follow(reactor);
  reactor->StartRead(&reactor->in_);
  return reactor.get();
}

SessionReactor::SessionReactor(grpc::CallbackServerContext* context,
                               Coordinator* coordinator, Access* access,
                               IssuedTickets* tickets, LiveCalls* calls)
    : OpenCall(CallerOf(*context), Action::kTakePart),
      call_end_(context),
      coordinator_(coordinator),
      access_(access),
      tickets_(tickets),
      live_(calls) {}

std::string SessionReactor::run() {
  MutexLock lock(mu_);
  return run_;
}

void SessionReactor::Audit(const v1::ServerMessage& message) {
  if (sites_ != nullptr) sites_->OnSent(site_session_, message);
  if (message.has_registered() && !IsOffer(message)) {
    OnJoined(message);
  } else if (message.has_verdict() && !message.verdict().accepted()) {
    RecordRefusal(absl::StrCat("update: ", message.verdict().reason()));
  } else if (message.has_goodbye()) {
    MutexLock lock(mu_);
    goodbye_ = message.goodbye().reason();
    if (!message.run().empty()) asked_run_ = message.run();
  }
}

void SessionReactor::RecordRefusal(absl::string_view reason) {
  std::string run, text(reason);
  {
    MutexLock lock(mu_);
    run = run_.empty() ? asked_run_ : run_;
    if (!client_.empty() && client_ != caller().name) {
      absl::StrAppend(&text, " (self-reported name ", client_, ")");
    }
  }
  access_->RecordRefusal(caller(), run, text);
}

void SessionReactor::OnJoined(const v1::ServerMessage& welcome) {
  std::string who;
  {
    MutexLock lock(mu_);
    if (end_ || run_ == welcome.run()) return;
    run_ = welcome.run();
    term_ = welcome.term();
    // Nothing else tells of a client without a certificate.
    if (caller().name.empty()) {
      who = absl::StrCat("self-reported name ", client_);
    }
  }
  access_->Record("joined", caller(), welcome.run(), who);
}

void SessionReactor::EndWithGoodbye(const absl::Status& why, bool retry) {
  v1::ServerMessage goodbye;
  goodbye.mutable_goodbye()->set_reason(std::string(why.message()));
  goodbye.mutable_goodbye()->set_retry(absl::IsUnauthenticated(why) || retry);
  Waiting last = {EncodeSessionMessage(std::move(goodbye), nullptr),
                  /*ahead=*/false};
  for (const Waiting& dropped : queue_) queued_bytes_ -= dropped.bytes.Length();
  queue_.clear();
  StopSendingDirect();
  queued_bytes_ += last.bytes.Length();
  queue_.push_back(std::move(last));
  end_ = why;
}

void SessionReactor::Expel(const absl::Status& why) {
  v1::ClientMessage leave;
  std::optional<LiveCalls::Ref> live;  // the call may be over before this is
  {
    MutexLock lock(mu_);
    if (end_) return;
    live.emplace(live_->calls());
    leave.set_run(std::exchange(run_, ""));
    leave.set_term(term_);
    EndWithGoodbye(why);
  }
  ReportEnd(why);
  tickets_->Revoke(ticket_);
  tickets_->Revoke(message_ticket_);
  // In its name: the run would wait for a client that has lost its connection.
  if (!leave.run().empty()) {
    leave.mutable_leave()->set_reason(std::string(why.message()));
    leave.mutable_leave()->mutable_cause()->set_code(v1::Cause::DECLINED);
    coordinator_->Receive(id_, std::move(leave));
  }
  coordinator_->CloseSession(id_, why);
  Advance();
}

bool SessionReactor::AdmitVersion(const v1::Register& hello) {
  const absl::Status version =
      CheckProtocol("the client", hello.protocol_version(), hello.software(),
                    "the coordinator");
  if (version.ok()) return true;
  const bool is_news =
      sites_ == nullptr ||
      sites_->OnOtherVersion(site_session_, hello, version.message());
  if (is_news) RecordRefusal(version.message());
  {
    MutexLock lock(mu_);
    // A client that keeps trying also keeps renewing its certificate, and is
    // admitted as soon as either side has been upgraded.
    if (!end_) EndWithGoodbye(version, /*retry=*/true);
  }
  coordinator_->CloseSession(id_, version);
  Advance();
  return false;
}

void SessionReactor::OnKitOutdated() {
  if (!refreshes_kit_) return;
  v1::ServerMessage message;
  message.mutable_kit_outdated();
  Enqueue({EncodeSessionMessage(std::move(message), nullptr), /*ahead=*/false});
}

std::shared_ptr<DirectConnection> SessionReactor::AcceptDirect(
    LiveCalls* calls) {
  MutexLock lock(mu_);
  if (direct_ != nullptr) return nullptr;
  return direct_ = DirectMessages::Create(calls);
}

bool SessionReactor::SwitchToDirect() {
  {
    MutexLock lock(mu_);
    if (direct_ == nullptr || end_) return false;
    sends_direct_ = reads_direct_ = true;
    queue_.push_back({DirectMessages::Marker(), /*ahead=*/false});
    // The callbacks may use the coordinator after the call has ended.
    direct_->Read(v1::ClientMessage::descriptor(),
                  std::bind_front(&SessionReactor::Receive, self_),
                  [self = self_,
                   live = std::make_unique<LiveCalls::Ref>(live_->calls())] {
                    self->OnConnectionLost();
                  });
  }
  Advance();
  return true;
}

void SessionReactor::StopSendingDirect() {
  if (std::exchange(sends_direct_, false)) direct_->SendEnd();
}

void SessionReactor::Send(v1::ServerMessage message, bool ahead) {
  Audit(message);
  const bool is_goodbye = message.has_goodbye();
  const bool is_receipt =
      message.verdict().accepted() || message.task_over().counted();
  Enqueue({EncodeSessionMessage(std::move(message), nullptr), ahead, is_goodbye,
           is_receipt});
}

void SessionReactor::Enqueue(Waiting message) {
  const size_t bytes = message.bytes.Length();
  bool too_slow = false;
  {
    MutexLock lock(mu_);
    if (end_) return;
    // A goodbye must arrive even if the direct connection has stalled.
    if (message.is_goodbye || !DirectMessages::Fits(message.bytes)) {
      StopSendingDirect();
    }
    const DirectMessages::Backlog backlog =
        sends_direct_
            ? direct_->Send(message.bytes, message.ahead || message.is_receipt)
            : DirectMessages::Backlog{queue_.size() + 1, queued_bytes_ + bytes};
    // Otherwise a burst of short messages behind a long one would end the
    // session of a client that reads at full speed.
    longest_bytes_ = std::max(longest_bytes_, bytes);
    too_slow = too_slow_ =
        too_slow_ || (backlog.bytes > kMaxQueuedBytes + longest_bytes_ &&
                      backlog.messages > kFewMessages);
    if (!too_slow && !sends_direct_) {
      queued_bytes_ += bytes;
      queue_.push_back(std::move(message));
    }
  }
  if (too_slow) {
    // What is being written may never be read: only cancelling ends that.
    call_end_.Cancel();
  } else {
    Advance();
  }
}

void SessionReactor::Close(const absl::Status& status) {
  ReportEnd(status);
  std::string reason;
  bool lease_ended;
  {
    MutexLock lock(mu_);
    reason = std::exchange(goodbye_, "");
    // A client that has read its goodbye can hang up before this call. Its
    // refusal must still reach the audit log.
    const bool hung_up = end_ && absl::IsCancelled(*end_) && !reason.empty();
    if (end_ && !hung_up) return;
    if (!hung_up) end_ = status;
    StopSendingDirect();
    if (reason.empty()) reason = std::string(status.message());
    lease_ended = !run_.empty() && absl::IsDeadlineExceeded(status);
  }
  // Any other error is a refusal, whichever part of the coordinator chose it.
  // Aborted means that the same client has opened a newer session.
  if (!status.ok() && !lease_ended && !absl::IsAborted(status) &&
      !IsDismissal(status)) {
    RecordRefusal(reason);
  }
  Advance();
}

void SessionReactor::Break(const absl::Status& why) {
  {
    MutexLock lock(mu_);
    if (end_) return;
    end_ = why;
    StopSendingDirect();
  }
  ReportEnd(why);
  if (!absl::IsCancelled(why)) RecordRefusal(why.message());
  coordinator_->CloseSession(id_, why);
  Advance();
}

void SessionReactor::OnConnectionLost() {
  bool too_slow;
  {
    MutexLock lock(mu_);
    too_slow = too_slow_;
  }
  Break(too_slow ? absl::ResourceExhaustedError(
                       "the client receives messages too slowly: too many are "
                       "waiting to be sent to it")
                 : absl::CancelledError("the connection to the client ended"));
}

void SessionReactor::OnReadDone(bool ok) {
  // A client returns to the stream only if it has lost the direct connection.
  if (!ok || reads_direct_) return OnConnectionLost();
  if ((DirectMessages::IsMarker(in_) && SwitchToDirect()) || Receive(in_)) {
    StartRead(&in_);
  }
}

bool SessionReactor::Receive(grpc::ByteBuffer& bytes, LongField field) {
  v1::ClientMessage message;
  const absl::Status read =
      DecodeSessionMessage(&bytes, &message, std::move(field));
  bytes.Clear();
  if (!read.ok()) {
    Break(read);
    return false;
  }
  {
    MutexLock lock(mu_);
    // The direct connection stays open for what is still on its way.
    if (end_) return reads_direct_;
    if (message.has_register_()) {
      client_ = message.register_().name();
      asked_run_ = message.run();
    }
  }
  if (message.has_register_() && !AdmitVersion(message.register_()))
    return false;
  if (message.leave().temporary()) {
    std::string run;
    {
      MutexLock lock(mu_);
      run = std::exchange(run_, "");
    }
    if (!run.empty()) {
      access_->Record("left", caller(), run, message.leave().reason());
    }
  }
  if (message.leave().unfit() || message.surveyed().has_failure()) {
    RecordRefusal(
        absl::StrCat("the client declined the run: ", message.leave().reason(),
                     message.surveyed().failure()));
  }
  if (message.has_register_()) {
    pulses_ &=
        absl::c_linear_search(message.register_().features(), kPulseFeature);
    refreshes_kit_ = absl::c_linear_search(message.register_().features(),
                                           kKitOutdatedFeature);
  }
  if (pulses_ && (message.has_register_() || message.has_heartbeat() ||
                  message.has_progress())) {
    v1::ServerMessage pulse;
    pulse.mutable_pulse();
    Send(std::move(pulse));
  }
  if (sites_ != nullptr) sites_->OnReceived(site_session_, message);
  coordinator_->Receive(id_, std::move(message));
  return true;
}

void SessionReactor::OnWriteDone(bool ok) {
  {
    MutexLock lock(mu_);
    writing_ = false;
    queued_bytes_ -= out_.Length();
    out_.Clear();
    if (!ok) {  // the stream is broken; reading will say so
      queue_.clear();
      queued_bytes_ = 0;
    }
  }
  Advance();
}

void SessionReactor::Advance() {
  std::optional<absl::Status> finish;
  grpc::WriteOptions options;
  {
    MutexLock lock(mu_);
    if (writing_ || finished_) return;
    if (!queue_.empty()) {
      out_ = std::move(queue_.front().bytes);
      // The first one brings the stream's metadata, without which gRPC does
      // not say that a message is written.
      if (queue_.front().ahead && begun_) options.set_buffer_hint();
      begun_ = true;
      queue_.pop_front();
      writing_ = true;
    } else if (end_) {
      finish = end_;
      finished_ = true;
    } else {
      return;
    }
  }
  // Only one thread at a time comes here, and none after Finish.
  if (finish) {
    call_end_.Finish([this, status = ToGrpc(*finish)] { Finish(status); });
  } else {
    StartWrite(&out_, options);
  }
}

void SessionReactor::OnDone() {
  const std::shared_ptr<SessionReactor> self = std::move(self_);
  tickets_->Revoke(ticket_);
  std::shared_ptr<DirectMessages> direct;
  std::string run, why;
  {
    MutexLock lock(mu_);
    direct = direct_;
    run = run_;
    if (end_) why = std::string(end_->message());
  }
  if (direct == nullptr) {
    tickets_->Revoke(message_ticket_);
  } else {  // The client closes the connection once it has read everything.
    direct->AfterReading(
        [self, live = std::make_unique<LiveCalls::Ref>(live_->calls())] {
          self->tickets_->Revoke(self->message_ticket_);
        });
  }
  if (!run.empty()) access_->Record("left", caller(), run, why);
  live_.reset();
}

}  // namespace parley
