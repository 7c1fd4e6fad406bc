// Renews certificates, and warns of those that expire, even while a program
// opens no connections.
#ifndef PARLEY_COMMON_RPC_TLS_CERTIFICATE_WATCH_H_
#define PARLEY_COMMON_RPC_TLS_CERTIFICATE_WATCH_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <optional>

#include "absl/status/status.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

// Returns false if the files have no readable certificate.
bool IsRenewalDue(const TlsFiles& files);

// Periodically renews the certificate and calls LoadKeys, which logs the
// warnings, until it is destroyed.
class CertificateWatch {
 public:
  static constexpr std::chrono::minutes kEvery{10};

  // It should give up soon after its argument becomes true.
  using Renew = std::function<absl::Status(const std::atomic<bool>* stopping)>;

  CertificateWatch(TlsFiles files, Renew renew);
  ~CertificateWatch();

  // Calls `renew` now, or a second after the previous call. Thread-safe.
  void Wake();

 private:
  void Watch();

  const TlsFiles files_;
  const Renew renew_;
  Mutex mu_;
  CondVar changed_;
  bool woken_ GUARDED_BY(mu_) = false;
  std::atomic<bool> stopping_ = false;
  std::optional<ThreadPool> thread_;  // absent if there are no files
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_CERTIFICATE_WATCH_H_
