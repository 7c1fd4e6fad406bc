// Renews certificates, and warns of those that expire, even while a program
// opens no connections.
#ifndef PARLEY_COMMON_RPC_TLS_CERTIFICATE_WATCH_H_
#define PARLEY_COMMON_RPC_TLS_CERTIFICATE_WATCH_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <optional>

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

  // Without `renew`, only a kit that renews automatically is renewed. If
  // `is_wanted` returns false, a kit is refreshed only if its renewal is due.
  explicit CertificateWatch(TlsFiles files,
                            std::function<absl::Status()> renew = nullptr,
                            std::function<bool()> is_wanted = nullptr);
  ~CertificateWatch();

 private:
  void Watch();

  const TlsFiles files_;
  const std::function<absl::Status()> renew_;
  const std::function<bool()> is_wanted_;
  Mutex mu_;
  CondVar changed_;
  std::atomic<bool> stopping_ = false;
  std::optional<ThreadPool> thread_;  // absent if there are no files
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_CERTIFICATE_WATCH_H_
