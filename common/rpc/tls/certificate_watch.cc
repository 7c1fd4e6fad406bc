#include "common/rpc/tls/certificate_watch.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/renewal_time.h"

namespace parley {

bool IsRenewalDue(const TlsFiles& files) {
  if (files.empty()) return false;
  const auto keys = LatestKeys(files);
  return keys.ok() && IsRenewalDue((*keys)->cert, absl::Now());
}

CertificateWatch::CertificateWatch(TlsFiles files, Renew renew)
    : files_(std::move(files)), renew_(std::move(renew)) {
  if (files_.empty()) return;
  thread_.emplace(1);
  thread_->Post([this] { Watch(); });
}

CertificateWatch::~CertificateWatch() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    changed_.SignalAll();
  }
  thread_.reset();
}

void CertificateWatch::Wake() {
  MutexLock lock(mu_);
  woken_ = true;
  changed_.SignalAll();
}

void CertificateWatch::Watch() {
  absl::Status before;
  absl::StatusCode reported = absl::StatusCode::kOk;
  while (!stopping_) {
    const absl::Status renewed = renew_(&stopping_);
    const absl::Status now = LoadKeys(files_).status();
    // Whoever needs files that were never in order says so.
    if (absl::IsUnavailable(now) && now != before) LogWarning(now.message());
    before = now;
    absl::Duration wait = absl::FromChrono(kEvery);
    if (const auto keys = LatestKeys(files_); keys.ok() && !stopping_) {
      // A failure matters only once the renewal is due.
      const bool failed =
          !renewed.ok() && IsRenewalDue((*keys)->cert, absl::Now());
      if (failed && renewed.code() != reported) {
        LogWarning("cannot renew the certificate: ", renewed.message());
      }
      reported = failed ? renewed.code() : absl::StatusCode::kOk;
      const absl::Duration left = absl::AbsDuration((*keys)->end - absl::Now());
      wait = std::clamp(left / 8, absl::Seconds(1), wait);
    }
    const auto done = std::chrono::steady_clock::now();
    MutexLock lock(mu_);
    while (!stopping_ &&
           changed_.WaitUntil(
               mu_, done + absl::ToChronoMilliseconds(woken_ ? absl::Seconds(1)
                                                             : wait))) {
    }
    woken_ = false;
  }
}

}  // namespace parley
