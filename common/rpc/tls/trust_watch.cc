#include "common/rpc/tls/trust_watch.h"

#include <grpc/grpc_security_constants.h>
#include <grpcpp/alarm.h>

#include <chrono>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/rpc/tls/key_material.h"

namespace parley {

std::string ChainOf(const grpc::AuthContext* peer) {
  if (peer == nullptr) return "";
  std::string chain;
  for (const char* property : {GRPC_X509_PEM_CERT_PROPERTY_NAME,
                               GRPC_X509_PEM_CERT_CHAIN_PROPERTY_NAME}) {
    for (const grpc::string_ref& pem : peer->FindPropertyValues(property)) {
      absl::StrAppend(&chain, absl::string_view(pem.data(), pem.size()), "\n");
    }
  }
  return chain;
}

class TrustWatch::Checker : public std::enable_shared_from_this<Checker> {
 public:
  Checker(TlsFiles files, std::string chain, TlsRole role, OnFailure on_failure)
      : files_(std::move(files)),
        chain_(std::move(chain)),
        role_(role),
        on_failure_(std::move(on_failure)) {}

  // Verifies the peer, and schedules the next check if it passes.
  absl::Status Check() {
    MutexLock lock(mu_);
    if (stopped_) return absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(const auto keys, LatestKeys(files_));
    PARLEY_RETURN_IF_ERROR(keys->trust->Verify(chain_, role_, absl::Now()));
    alarm_ = std::make_unique<grpc::Alarm>();
    alarm_->Set(std::chrono::system_clock::now() + std::chrono::seconds(1),
                [weak = weak_from_this()](bool fired) {
                  const auto self = fired ? weak.lock() : nullptr;
                  if (self == nullptr) return;
                  const absl::Status status = self->Check();
                  if (!status.ok()) self->on_failure_(status);
                });
    return absl::OkStatus();
  }

  void Stop() {
    std::unique_ptr<grpc::Alarm> alarm;  // Cancelled without the lock.
    MutexLock lock(mu_);
    stopped_ = true;
    alarm = std::move(alarm_);
  }

 private:
  const TlsFiles files_;
  const std::string chain_;
  const TlsRole role_;
  const OnFailure on_failure_;
  Mutex mu_;
  bool stopped_ GUARDED_BY(mu_) = false;
  std::unique_ptr<grpc::Alarm> alarm_ GUARDED_BY(mu_);
};

absl::StatusOr<std::unique_ptr<TrustWatch>> TrustWatch::Start(
    const TlsFiles& files, const grpc::AuthContext* peer, TlsRole role,
    OnFailure on_failure) {
  if (files.ca.empty() && files.kit.empty()) return nullptr;
  auto checker = std::make_shared<Checker>(files, ChainOf(peer), role,
                                           std::move(on_failure));
  PARLEY_RETURN_IF_ERROR(checker->Check());
  return absl::WrapUnique(new TrustWatch(std::move(checker)));
}

TrustWatch::TrustWatch(std::shared_ptr<Checker> checker)
    : checker_(std::move(checker)) {}

TrustWatch::~TrustWatch() { checker_->Stop(); }

}  // namespace parley
