#include "tools/cli/consortium/enrol_member.h"

#include <algorithm>
#include <cstdio>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/certs/request.h"
#include "common/certs/signing.h"
#include "common/certs/stored_invitations.h"
#include "common/files/file_io.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/public_key.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/coordinator_connection.h"

namespace parley {
namespace {

absl::Status CheckSameMember(const Invitation& invitation,
                             const std::string& path) {
  const absl::StatusOr<Kit> kit = ReadKit(path);
  if (absl::IsNotFound(kit.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(kit.status());
  const auto is_inviter = [&](const CertificatePtr& authority) {
    return KeyFingerprint(X509_get0_pubkey(authority.get())) ==
           invitation.authority;
  };
  const bool same_name =
      invitation.name ==
      (invitation.is_fleet ? FleetOfDevice(kit->name) : kit->name);
  if (same_name &&
      std::ranges::any_of(ParseCertificates(kit->ca), is_inviter)) {
    return absl::OkStatus();
  }
  return absl::AlreadyExistsError(
      absl::StrCat(path, " belongs to ", kit->name,
                   same_name ? " in another consortium" : "",
                   "; choose another folder with --dir"));
}

// The key is saved first, so that the call can be repeated if its reply is
// lost. Sets `address` to the one that has responded.
absl::StatusOr<v1::MemberCredentials> RequestWithKey(
    const Invitation& invitation, const std::string& key_file,
    std::string& address) {
  PARLEY_ASSIGN_OR_RETURN(const KeyPtr key, ReadOrMakeKey(key_file));
  v1::EnrolRequest request;
  request.set_name(invitation.name);
  request.set_secret(invitation.secret);
  PARLEY_ASSIGN_OR_RETURN(*request.mutable_request(),
                          MakeCertificateRequest(invitation.name, key.get()));
  PARLEY_ASSIGN_OR_RETURN(
      const Signer placeholder,
      MakeAuthority("placeholder", {absl::Now(), absl::Now()}));
  absl::StatusOr<v1::MemberCredentials> reply;
  for (const std::string& next : invitation.addresses) {
    address = next;
    reply = CallEnrol(address, invitation.authority,
                      ToPem(placeholder.certificate.get()), request);
    if (!IsUnreachable(reply.status())) break;
  }
  return reply;
}

}  // namespace

absl::Status EnrolWith(const Invitation& invitation, const std::string& kit) {
  PARLEY_RETURN_IF_ERROR(CheckSameMember(invitation, kit));
  const std::string key = KeyBesideKit(kit);
  std::string address;
  auto credentials = RequestWithKey(invitation, key, address);
  if (absl::IsAlreadyExists(credentials.status())) {
    const std::string old = key + ".refused";
    if (std::rename(key.c_str(), old.c_str()) != 0) {
      return FileError("rename", key);
    }
    absl::PrintF("that key is revoked or another member's; moved it to %s\n",
                 old);
    credentials = RequestWithKey(invitation, key, address);
  }
  const absl::Status& status = credentials.status();
  if (IsUnreachable(status)) {
    return absl::UnavailableError(absl::StrCat(
        "cannot reach ", status.message(),
        "\nCheck that `parley serve` is running, that no firewall blocks the "
        "port, and that any proxy passes TLS through. Then repeat this "
        "command. If the coordinator has moved, add --address HOST:PORT."));
  }
  PARLEY_RETURN_IF_ERROR(status);
  Kit fresh;
  fresh.servers =
      UpdatedAddresses(invitation.addresses, address, credentials->addresses());
  fresh.name =
      invitation.is_fleet
          ? DeviceName(invitation.name,
                       FingerprintIn(credentials->certificate()).value_or(""))
          : invitation.name;
  fresh.renews = true;
  PARLEY_RETURN_IF_ERROR(StoreCredentials(*credentials, fresh, kit, key));
  absl::PrintF("joined %s as %s\n", address, fresh.name);
  return absl::OkStatus();
}

}  // namespace parley
