// TLS for callers that have an invitation but no certificate yet. The functions
// are defined in credentials.cc.
#ifndef PARLEY_COMMON_RPC_TLS_ENROLMENT_TLS_H_
#define PARLEY_COMMON_RPC_TLS_ENROLMENT_TLS_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

// An enrolment's TLS server name begins with this. The listener hands such a
// connection to a server that offers nothing but the Enrolment service.
inline constexpr absl::string_view kEnrolmentPrefix = "parley-enrol-v1.";

// Asks for no certificate, and presents the authorities after the server's own.
// The errors are those of LoadKeys.
absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>>
MakeEnrolmentServerCredentials(const TlsFiles& files);

// Accepts a server whose certificate is for `host` and descends from the key
// with the fingerprint `authority`. gRPC insists on some root certificate, so
// it gets the PEM text `placeholder`, which is not trusted.
std::shared_ptr<grpc::ChannelCredentials> MakeEnrolmentChannelCredentials(
    const std::string& host, const std::string& authority,
    const std::string& placeholder);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_TLS_ENROLMENT_TLS_H_
