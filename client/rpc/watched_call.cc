#include "client/rpc/watched_call.h"

#include "absl/strings/str_cat.h"

namespace parley {

void WatchedCall::State::Fail(const absl::Status& why) {
  grpc::ClientContext* call;
  {
    MutexLock lock(mu);
    call = context;
    if (call == nullptr) return;
    failure = absl::Status(
        why.code(),
        absl::StrCat("the coordinator is not trusted: ", why.message()));
    cancelling = true;
  }
  call->TryCancel();
  MutexLock lock(mu);
  cancelling = false;
  cancelled.SignalAll();
}

WatchedCall::~WatchedCall() {
  if (state_ == nullptr) return;
  MutexLock lock(state_->mu);
  state_->context = nullptr;
  while (state_->cancelling) state_->cancelled.Wait(state_->mu);
}

bool WatchedCall::OnMessage() {
  if (state_ == nullptr) {
    state_ = std::make_shared<State>();
    {
      MutexLock lock(state_->mu);
      state_->context = &context_;
    }
    auto watch = TrustWatch::Start(
        tls_, context_.auth_context().get(), TlsRole::kServer,
        [state = state_](const absl::Status& why) { state->Fail(why); });
    if (watch.ok()) {
      watch_ = *std::move(watch);
    } else {
      state_->Fail(watch.status());
    }
  }
  MutexLock lock(state_->mu);
  return state_->failure.ok();
}

absl::Status WatchedCall::Finish(absl::Status status) {
  watch_.reset();
  if (state_ == nullptr) return status;
  MutexLock lock(state_->mu);
  return state_->failure.ok() ? status : state_->failure;
}

}  // namespace parley
