// Warns of expiring certificates even while a program opens no connections.
#ifndef PARLEY_COMMON_RPC_CERTIFICATE_WATCH_H_
#define PARLEY_COMMON_RPC_CERTIFICATE_WATCH_H_

#include <chrono>
#include <optional>

#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "common/rpc/credentials.h"

namespace parley {

// Calls LoadKeys, which logs the warnings, periodically until destroyed.
class CertificateWatch {
 public:
  static constexpr std::chrono::minutes kEvery{10};

  explicit CertificateWatch(TlsFiles files);
  ~CertificateWatch();

 private:
  void Watch();

  const TlsFiles files_;
  Mutex mu_;
  CondVar changed_;
  bool stopping_ GUARDED_BY(mu_) = false;
  std::optional<ThreadPool> thread_;  // absent if there are no files
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_CERTIFICATE_WATCH_H_
