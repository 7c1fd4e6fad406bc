// The file in which a coordinator records its address and guards, for the
// command-line tools and for the next coordinator in the same folder.
#ifndef PARLEY_SERVER_HOST_ENDPOINT_H_
#define PARLEY_SERVER_HOST_ENDPOINT_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace parley {

// Serves the Admin service to the folder's owner, without TLS.
inline constexpr char kAdminSocket[] = "admin.socket";

// The file outlives the coordinator.
inline constexpr char kEndpointFile[] = "endpoint.json";

// A coordinator's command-line flags. All paths are absolute.
struct Endpoint {
  std::string listen;  // With the port that was actually bound.
  std::string http;    // The live page's address, if any.
  std::string http_token;
  std::string tls_ca, tls_cert, tls_key, tls_crl;
  std::string policy, audit, data_root;
  bool insecure = false;
  std::string further_listen = {};  // Separated by spaces.

  // Returns " --listen HOST:PORT --tls-ca FILE ...", quoted for a shell.
  std::string Flags() const;
};

// Returns the file system's errors.
absl::Status WriteEndpoint(const std::string& folder, Endpoint endpoint);

// Returns NotFound if there is no file, and InvalidArgument if it is damaged.
absl::StatusOr<Endpoint> ReadEndpoint(const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_ENDPOINT_H_
