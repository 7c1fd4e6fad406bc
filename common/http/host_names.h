// Guards a live page without a login against DNS rebinding, in which another
// web page reaches it under a host name that the attacker controls.
#ifndef PARLEY_COMMON_HTTP_HOST_NAMES_H_
#define PARLEY_COMMON_HTTP_HOST_NAMES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

// Returns InvalidArgument unless `name` is a host name without a port.
absl::Status CheckHostName(const std::string& name);

// Returns whether a Host header, HOST or HOST:PORT, has an IP address,
// localhost, one of `names`, or a name of the certificate in `files`.
bool IsOwnHost(const std::string& header, const std::vector<std::string>& names,
               const TlsFiles& files);

}  // namespace parley

#endif  // PARLEY_COMMON_HTTP_HOST_NAMES_H_
