// Where the coordinator of `parley serve` listens, and what its certificate
// covers.
#ifndef PARLEY_TOOLS_CLI_CONSORTIUM_SERVE_ADDRESSES_H_
#define PARLEY_TOOLS_CLI_CONSORTIUM_SERVE_ADDRESSES_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/enrolment.pb.h"

namespace parley {

// Returns InvalidArgument unless members could connect to `address`.
absl::Status CheckServedAddress(const std::string& address);

// Returns the addresses to listen on so that all of the settings' are served.
std::vector<std::string> DefaultListen(const v1::ServeSettings& settings);

void WarnOfUnservedAddresses(const v1::ServeSettings& settings,
                             const std::vector<std::string>& listen);

// Makes the certificate of the first address's host valid for all addresses,
// and announces them in place of those of the `earlier` settings.
absl::Status CertifyAddresses(const std::string& authority,
                              const v1::ServeSettings& settings,
                              const v1::ServeSettings& earlier);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CONSORTIUM_SERVE_ADDRESSES_H_
