#include "common/rpc/certificate_watch.h"

#include <algorithm>
#include <utility>

#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/rpc/key_material.h"
#include "common/rpc/member_client.h"
#include "common/rpc/renewal_time.h"

namespace parley {

CertificateWatch::CertificateWatch(TlsFiles files,
                                   std::function<absl::Status()> renew)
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

void CertificateWatch::Watch() {
  absl::Status before, renewed_before;
  while (!stopping_) {
    const absl::Status renewed =
        renew_ ? renew_() : RefreshKit(files_, &stopping_);
    const auto keys = LoadKeys(files_);
    // Whoever needs files that were never in order says so.
    if (absl::IsUnavailable(keys.status()) && keys.status() != before) {
      LogWarning(keys.status().message());
    }
    before = keys.status();
    absl::Duration wait = absl::FromChrono(kEvery);
    if (keys.ok()) {
      if (!renewed.ok() && renewed.code() != renewed_before.code() &&
          !stopping_ && IsRenewalDue((*keys)->cert, absl::Now())) {
        LogWarning("cannot renew the certificate yet: ", renewed.message());
        renewed_before = renewed;
      }
      wait =
          std::clamp(((*keys)->end - absl::Now()) / 8, absl::Seconds(1), wait);
    }
    if (renewed.ok()) renewed_before = renewed;
    const auto next =
        std::chrono::steady_clock::now() + absl::ToChronoMilliseconds(wait);
    MutexLock lock(mu_);
    while (!stopping_ && changed_.WaitUntil(mu_, next)) {
    }
  }
}

}  // namespace parley
