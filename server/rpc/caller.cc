#include "server/rpc/caller.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/credentials.h"
#include "common/wire/protocol_version.h"

namespace parley {

Caller CallerOf(const grpc::ServerContextBase& context) {
  PeerCertificate certificate = CertificateOf(context);
  return {.name = std::move(certificate.name),
          .certificate = std::move(certificate.pem),
          .address = AddressOfPeer(context.peer())};
}

absl::Status VersionOfCaller(const grpc::ServerContextBase& context) {
  const auto found = context.client_metadata().find("user-agent");
  if (found == context.client_metadata().end()) return CheckUserAgent("");
  return CheckUserAgent({found->second.data(), found->second.size()});
}

absl::Status TransferGate::Conclude(const absl::Status& outcome) const {
  switch (outcome.code()) {
    case absl::StatusCode::kOk:
    case absl::StatusCode::kCancelled:  // The connection broke or stalled.
    case absl::StatusCode::kUnavailable:
    case absl::StatusCode::kDeadlineExceeded:
    case absl::StatusCode::kNotFound:  // The task is over.
    case absl::StatusCode::kAborted:
      return outcome;
    default:
      access_->RecordRefusal(caller_, "",
                             absl::StrCat("transfer: ", outcome.message()));
  }
  // As after a broken connection, the client resumes with its next certificate.
  return absl::IsUnauthenticated(outcome)
             ? absl::UnavailableError(outcome.message())
             : outcome;
}

}  // namespace parley
