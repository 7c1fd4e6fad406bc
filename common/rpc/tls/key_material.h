// Loads the files of TlsFiles, and reloads them when they are renewed.
#ifndef PARLEY_COMMON_RPC_TLS_KEY_MATERIAL_H_
#define PARLEY_COMMON_RPC_TLS_KEY_MATERIAL_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/rpc/tls/credentials.h"
#include "common/rpc/tls/trust_store.h"

namespace parley {

struct KeyMaterial {
  std::string ca, cert, key, crl;  // PEM text; empty if no file was given
  std::shared_ptr<const TrustStore> trust;  // of `ca` and the revocation lists
  absl::Time end = absl::InfiniteFuture();  // of the certificate
};

// Returns the files' current contents, rereading only changed files. If they
// are inconsistent, as during a renewal, logs that once and keeps the previous
// contents. Warns daily from kWarnBeforeEnd before expiry. Thread-safe; the
// cache is process-wide.
//
// Returns InvalidArgument if the files have never been usable, or Unavailable
// if the certificate has expired or is not valid yet.
absl::StatusOr<std::shared_ptr<const KeyMaterial>> LoadKeys(
    const TlsFiles& files);

// Like LoadKeys, but ignores the validity period. For servers, which continue
// regardless, and for callers that need only the other files.
absl::StatusOr<std::shared_ptr<const KeyMaterial>> LatestKeys(
    const TlsFiles& files);

inline constexpr absl::Duration kWarnBeforeEnd = absl::Hours(24 * 30);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_KEY_MATERIAL_H_
