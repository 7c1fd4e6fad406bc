// Passes the messages of gRPC and protobuf on to our log.
#ifndef PARLEY_COMMON_RPC_LIBRARY_LOG_H_
#define PARLEY_COMMON_RPC_LIBRARY_LOG_H_

#include <string>

#include "absl/strings/string_view.h"

namespace parley {

// Part of TuneProcess. With protobuf 22 or newer, it calls absl::InitializeLog.
void CaptureLibraryLogs();

// Returns OpenSSL's reason if this line of gRPC's log reports a failed TLS
// handshake, and otherwise an empty string.
std::string HandshakeFailureIn(absl::string_view line);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_LIBRARY_LOG_H_
