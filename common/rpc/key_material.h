// What the files of TlsFiles hold, now and after they were renewed.
#ifndef PARLEY_COMMON_RPC_KEY_MATERIAL_H_
#define PARLEY_COMMON_RPC_KEY_MATERIAL_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/rpc/credentials.h"
#include "common/rpc/trust_store.h"

namespace parley {

struct KeyMaterial {
  std::string ca, cert, key;  // PEM texts, empty where no file was named
  std::shared_ptr<const TrustStore> trust;  // of `ca` and the revocation lists
  absl::Time end = absl::InfiniteFuture();  // of the certificate
};

// The files as they are now; they are read again only where they have changed.
// Whoever renews them may be half done: what does not fit together is told once
// and passed over, and what was there before holds on. Warns once a day from
// kWarnBeforeEnd on. Thread-safe, one memory for the whole process.
//
// InvalidArgument: the files were never in order; says which and what to do.
// Unavailable: the certificate has expired or is not valid yet.
absl::StatusOr<std::shared_ptr<const KeyMaterial>> LoadKeys(
    const TlsFiles& files);

// The same, valid now or not: for what goes on all the same, as a server does,
// and for what the other files say.
absl::StatusOr<std::shared_ptr<const KeyMaterial>> LatestKeys(
    const TlsFiles& files);

inline constexpr absl::Duration kWarnBeforeEnd = absl::Hours(24 * 30);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_KEY_MATERIAL_H_
