// The identity and role in a certificate.
#ifndef PARLEY_COMMON_CERTS_SUBJECT_H_
#define PARLEY_COMMON_CERTS_SUBJECT_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

struct Subject {
  std::string name;  // of a client, or the host of a coordinator
  // "client", "viewer", "researcher", "operator" or "coordinator". It sets the
  // key usage, and the permissions at a coordinator without an access policy.
  std::string role;
  // Additional host names and IP addresses.
  std::vector<std::string> hosts;
};

inline constexpr char kRoles[] =
    "client (also for gossip peers), viewer, researcher, operator or "
    "coordinator";

// Returns InvalidArgument for an unknown role, or if a host or a coordinator's
// name is not a host name or IP address. The caller must check that the name is
// a valid client name.
absl::Status CheckSubject(const Subject& subject);

// Returns whether some TLS client may take two names for the same host. Clients
// ignore case and trailing dots, and an IP address has many spellings. Either
// name may be a wildcard.
bool MayBeSameHost(absl::string_view a, absl::string_view b);
// Returns the same text for all spellings of a name.
std::string CanonicalHost(absl::string_view name);

// These return OpenSSL configuration syntax, for a checked subject.
std::string ExtendedKeyUsageOf(absl::string_view role);
// The name comes first, because gRPC reports the first as the peer's identity.
std::string AlternativeNamesOf(const Subject& subject);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_SUBJECT_H_
