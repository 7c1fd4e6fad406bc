// How the clients of a secure sum authenticate each other's one-time keys.
#ifndef PARLEY_COMMON_PRIVACY_IDENTITY_H_
#define PARLEY_COMMON_PRIVACY_IDENTITY_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

// A client's long-term key, and the authorities that it trusts. Thread-safe.
class Identity {
 public:
  struct Signed {
    std::string certificate;  // A chain in PEM format.
    std::string signature;
  };

  virtual ~Identity() = default;

  virtual absl::StatusOr<Signed> Sign(absl::string_view message) const = 0;

  // Returns the fingerprint of the key that signed `message`. Returns an error
  // unless the signature is valid and the certificate is a trusted, unrevoked
  // client certificate for `name`.
  virtual absl::StatusOr<std::string> Verify(absl::string_view name,
                                             absl::string_view message,
                                             const Signed& proof) const = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_IDENTITY_H_
