// All programs of a consortium speak one version of the protocol. These
// functions state that version, and word the refusal of any other.
#ifndef PARLEY_COMMON_WIRE_PROTOCOL_VERSION_H_
#define PARLEY_COMMON_WIRE_PROTOCOL_VERSION_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace parley {

// In the response headers of a session: the coordinator's kProtocolVersion.
inline constexpr char kProtocolKey[] = "parley-protocol";

// Returns the user agent of this program's calls, such as
// "parley/0.7.0 parley-protocol/2".
std::string UserAgent();

// Returns FailedPrecondition unless `protocol` is kProtocolVersion. The message
// names the release to install, and reads the same on both sides. `other` and
// `own` name the two programs, as "the site" and "the coordinator" do.
// `software` is what the other one calls itself, and may be empty.
absl::Status CheckProtocol(absl::string_view other, uint32_t protocol,
                           absl::string_view software, absl::string_view own);

// The same for the user agent of a call to the coordinator.
absl::Status CheckUserAgent(absl::string_view user_agent);

// Returns the error for a coordinator that does not state its version.
absl::Status UnversionedCoordinator();

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_PROTOCOL_VERSION_H_
