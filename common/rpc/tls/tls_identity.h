// A client's Identity, from its TLS files.
#ifndef PARLEY_COMMON_RPC_TLS_TLS_IDENTITY_H_
#define PARLEY_COMMON_RPC_TLS_TLS_IDENTITY_H_

#include <cstddef>
#include <memory>

#include "common/privacy/identity.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

// The largest certificate chain and signature that an identity makes or checks.
inline constexpr size_t kMaxIdentityChainBytes = 16 << 10;
inline constexpr size_t kMaxIdentitySignatureBytes = 1024;  // RSA, 8192 bits

// Returns an identity that signs with the key of the client's certificate and
// trusts its authorities, or null if `files` names no certificate. Every call
// uses the files' current contents, and may return the errors of LoadKeys.
//
// The key's type selects the signature: ECDSA with SHA-256, in DER; RSASSA-PSS
// with SHA-256, MGF1 and a salt of 32 bytes; or pure Ed25519. TLS signs with
// the same key, so each message must begin with a text specific to Parley.
//
// Verify returns PermissionDenied for a revoked certificate, and
// Unauthenticated for any other fault of the proof.
std::shared_ptr<const Identity> MakeTlsIdentity(const TlsFiles& files);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_TLS_IDENTITY_H_
