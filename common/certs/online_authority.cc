#include "common/certs/online_authority.h"

#include <google/protobuf/text_format.h>
#include <unistd.h>

#include <cerrno>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/certs/request.h"
#include "common/rpc/tls/public_key.h"

namespace parley {
namespace {

std::string InvitationPath(const std::string& path, const std::string& name) {
  return absl::StrCat(path, "/", name, ".invitation");
}

absl::StatusOr<v1::StoredInvitation> ReadInvitation(const std::string& file) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(file));
  v1::StoredInvitation stored;
  if (google::protobuf::TextFormat::ParseFromString(text, &stored) &&
      !MemberRoleOf(stored.role()).empty()) {
    return stored;
  }
  return absl::DataLossError(file + " is damaged; invite this name again");
}

absl::Status WriteInvitation(const std::string& file,
                             const v1::StoredInvitation& stored) {
  std::string text;
  PARLEY_CHECK(google::protobuf::TextFormat::PrintToString(stored, &text));
  return ReplaceFile(file, text);
}

absl::Status InvitationRefused(absl::string_view why) {
  return absl::PermissionDeniedError(
      absl::StrCat(why, "; ask the operator for a new one"));
}

// A caller without the secret does not learn whether a name was invited.
absl::StatusOr<v1::StoredInvitation> MatchInvitation(
    const std::string& path, const v1::EnrolRequest& request, absl::Time now) {
  const absl::Status unknown = InvitationRefused(
      "the invitation is unknown, or it was replaced or withdrawn");
  if (!IsMemberName(request.name())) return unknown;
  auto stored = ReadInvitation(InvitationPath(path, request.name()));
  if (absl::IsNotFound(stored.status())) return unknown;
  PARLEY_RETURN_IF_ERROR(stored.status());
  // The time that comparing hashes takes reveals nothing about the secret.
  if (stored->secret_sha256() != Sha256Hex(request.secret())) return unknown;
  const absl::Time expires = absl::FromUnixSeconds(stored->expires());
  if (now < expires) return stored;
  return InvitationRefused("the invitation expired on " + UtcText(expires));
}

bool IsInForce(const CertificateEntry& entry, absl::Time now) {
  return !entry.revoked && entry.period.end >= now;
}

absl::StatusOr<Granted> Grant(const std::string& path, const std::string& name,
                              std::optional<CertificateEntry> issued) {
  Granted granted = {{}, std::move(issued)};
  v1::MemberCredentials& files = granted.credentials;
  PARLEY_ASSIGN_OR_RETURN(*files.mutable_certificate(),
                          ReadWhole(absl::StrCat(path, "/", name, ".pem")));
  PARLEY_ASSIGN_OR_RETURN(*files.mutable_authorities(),
                          ReadWhole(path + "/ca.pem"));
  PARLEY_ASSIGN_OR_RETURN(*files.mutable_revocations(),
                          ReadWhole(path + "/crl.pem"));
  return granted;
}

// Returns the new certificate, if that of `name` was due.
absl::StatusOr<std::optional<CertificateEntry>> RenewIfDue(
    AuthorityFolder& folder, const std::string& name) {
  PARLEY_ASSIGN_OR_RETURN(const std::string current,
                          ReadWhole(folder.Path(name + ".pem")));
  if (!IsRenewalDue(current, folder.now())) return std::nullopt;
  PARLEY_ASSIGN_OR_RETURN(CertificateEntry renewed,
                          folder.Renew(name, {.reuse_key = true}));
  return renewed;
}

}  // namespace

absl::Status CheckInvitable(const AuthorityFolder& folder,
                            const std::string& name, const std::string& role) {
  if (!IsMemberName(name)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", name,
        "\" is not a valid name: use up to 128 letters, digits, dots, dashes "
        "and underscores, and begin with a letter or digit"));
  }
  const Subject subject = {name, role, {}};
  const std::optional<CertificateEntry> before = folder.Find(name);
  if (!before || before->revoked) {
    PARLEY_RETURN_IF_ERROR(folder.CheckNew(subject));
  } else if (IsInForce(*before, folder.now()) ||
             before->subject.role == "coordinator") {
    return absl::AlreadyExistsError(absl::StrCat(
        name,
        " already has a certificate; to replace it, first run `parley "
        "certs revoke ",
        name, " --dir ", folder.path(), "`"));
  }
  return folder.CheckHostsAreFree(subject);
}

absl::StatusOr<Invitation> Invite(const AuthorityFolder& folder,
                                  const std::string& name,
                                  const InvitationTerms& terms) {
  PARLEY_RETURN_IF_ERROR(CheckInvitable(folder, name, terms.role));
  Invitation invitation = {name, terms.address, terms.role, "", MakeSecret()};
  // An earlier authority vouches for its successors, but not the reverse.
  for (const CertificateEntry& authority : folder.Authorities()) {
    if (invitation.authority.empty() || authority.period.end > terms.expires) {
      invitation.authority = authority.fingerprint;
    }
  }
  v1::StoredInvitation stored;
  stored.set_secret_sha256(Sha256Hex(invitation.secret));
  stored.set_role(terms.role);
  stored.set_expires(absl::ToUnixSeconds(terms.expires));
  stored.set_certificate_seconds(absl::ToInt64Seconds(terms.lifetime));
  PARLEY_RETURN_IF_ERROR(
      WriteInvitation(InvitationPath(folder.path(), name), stored));
  return invitation;
}

absl::StatusOr<bool> WithdrawInvitation(const AuthorityFolder& folder,
                                        const std::string& name) {
  if (!IsMemberName(name)) return false;
  const std::string file = InvitationPath(folder.path(), name);
  const auto stored = ReadInvitation(file);
  if (absl::IsNotFound(stored.status())) return false;
  if (unlink(file.c_str()) != 0) return FileError("remove", file);
  PARLEY_RETURN_IF_ERROR(SyncFolder(folder.path()));
  return stored.ok() && stored->used_by().empty();
}

absl::StatusOr<Granted> EnrolMember(const std::string& path,
                                    const v1::EnrolRequest& request,
                                    absl::Time now) {
  // A stranger's request is not parsed, and does not lock the folder.
  PARLEY_RETURN_IF_ERROR(MatchInvitation(path, request, now).status());
  PARLEY_ASSIGN_OR_RETURN(CertificateRequest parsed,
                          ParseCertificateRequest(request.request()));
  const std::string key = KeyFingerprint(parsed.key.get());
  const std::string& name = request.name();
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, now));
  PARLEY_ASSIGN_OR_RETURN(v1::StoredInvitation stored,
                          MatchInvitation(path, request, now));
  const std::optional<CertificateEntry> before = folder->Find(name);
  if (!stored.used_by().empty() && stored.used_by() != key) {
    return InvitationRefused(
        "the invitation has already been used; if that was not you, tell the "
        "operator to revoke this name");
  }
  if (!stored.used_by().empty() && before && before->fingerprint == key &&
      IsInForce(*before, now)) {
    return Grant(path, name, std::nullopt);
  }
  if (!CheckInvitable(*folder, name, stored.role()).ok()) {
    return InvitationRefused("the invitation's name has been taken since");
  }
  if (!folder->CheckKeyIsFree(name, key).ok()) {
    return absl::AlreadyExistsError("the key is revoked or another member's");
  }
  // This comes first, so that no crash lets a second key use the invitation.
  stored.set_used_by(key);
  PARLEY_RETURN_IF_ERROR(WriteInvitation(InvitationPath(path, name), stored));
  PARLEY_ASSIGN_OR_RETURN(
      CertificateEntry issued,
      folder->Sign(name, std::move(parsed.key),
                   {.role = stored.role(),
                    .lifetime = absl::Seconds(stored.certificate_seconds()),
                    .new_key = true}));
  return Grant(path, name, std::move(issued));
}

absl::StatusOr<Granted> RefreshMember(const std::string& path,
                                      const std::string& certificate,
                                      absl::Time now) {
  const std::vector<CertificatePtr> chain = ParseCertificates(certificate);
  const std::string name = chain.empty() ? "" : SubjectOf(chain[0].get()).name;
  const auto current =
      [&](std::optional<CertificateEntry> issued) -> absl::StatusOr<Granted> {
    auto granted = IsMemberName(name) ? Grant(path, name, std::move(issued))
                                      : absl::NotFoundError("");
    if (!granted.ok() && !absl::IsNotFound(granted.status())) return granted;
    if (granted.ok() &&
        FingerprintIn(granted->credentials.certificate()).value_or("") ==
            KeyFingerprint(X509_get0_pubkey(chain[0].get()))) {
      return granted;
    }
    return absl::PermissionDeniedError(
        "the authority's latest certificate for this name is not for the "
        "caller's key");
  };
  // Most calls end here, without reading every certificate in the folder.
  PARLEY_ASSIGN_OR_RETURN(Granted granted, current(std::nullopt));
  if (!IsRenewalDue(granted.credentials.certificate(), now)) return granted;
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, now));
  PARLEY_ASSIGN_OR_RETURN(auto issued, RenewIfDue(*folder, name));
  return current(std::move(issued));
}

absl::Status RenewCoordinator(const std::string& path, const std::string& name,
                              absl::Time now) {
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, now));
  if (folder->Authorities().front().EndsSoon(now)) {
    PARLEY_RETURN_IF_ERROR(folder->RenewAuthority(std::nullopt).status());
  }
  return RenewIfDue(*folder, name).status();
}

absl::StatusOr<v1::SiteKeys> SiteKeysIn(const std::string& path,
                                        absl::Time now) {
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kRead, now));
  v1::SiteKeys keys;
  for (const CertificateEntry& entry : folder->Certificates()) {
    if (entry.subject.role == "client" && IsInForce(entry, now)) {
      (*keys.mutable_fingerprints())[entry.subject.name] = entry.fingerprint;
    }
  }
  return keys;
}

}  // namespace parley
