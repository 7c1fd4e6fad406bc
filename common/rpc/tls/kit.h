// A client's kit: all that it needs to reach its coordinator, in one file.
#ifndef PARLEY_COMMON_RPC_TLS_KIT_H_
#define PARLEY_COMMON_RPC_TLS_KIT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

// `parley certs kit` writes it and `parley-client --kit` reads it. It has one
// line "FLAG VALUE" per client flag, and PEM text between "<FLAG>" and
// "</FLAG>", as in OpenVPN profiles. # begins a comment.
//
//   server coordinator.example:7070
//   name robot-1
//   <tls-ca>
//   -----BEGIN CERTIFICATE-----
//   ...
//   </tls-ca>
//
// If the site made its own key, the kit has the line "key separate" in place of
// <tls-key>. The line tells such a kit from a truncated one. The kits of
// `parley join` also have the line "renew automatically".
struct Kit {
  std::vector<std::string> servers;  // HOST:PORT
  std::string name;                  // the client's, and its certificate's
  // PEM texts: the authorities, the client's certificate and its private key.
  // `key` is empty if it is in a separate file.
  std::string ca, cert, key;
  bool renews = false;  // The coordinator keeps it current (member_client.h).
};

// Returns the default path of a kit's separate key: "a/b.key" for "a/b.kit".
std::string KeyBesideKit(absl::string_view kit_path);
// Returns the path of a renewing kit's revocation lists: "a/b.crl".
std::string ListsBesideKit(absl::string_view kit_path);

std::string PrintKit(const Kit& kit);

// Requires the PEM sections but does not parse their contents. Returns
// InvalidArgument with the line number and the problem.
absl::StatusOr<Kit> ParseKit(absl::string_view text);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_KIT_H_
