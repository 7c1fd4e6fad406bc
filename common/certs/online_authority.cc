#include "common/certs/online_authority.h"

#include <google/protobuf/text_format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/certs/page_passwords.h"
#include "common/certs/request.h"
#include "common/files/file_io.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/public_key.h"
#include "common/rpc/tls/trust_store.h"

namespace parley {
namespace {

absl::StatusOr<v1::CoordinatorAddresses> ReadAddresses(
    const std::string& path) {
  const std::string file = absl::StrCat(path, "/", kAddressesFile);
  const absl::StatusOr<std::string> text = ReadWhole(file);
  if (!absl::IsNotFound(text.status())) PARLEY_RETURN_IF_ERROR(text.status());
  v1::CoordinatorAddresses addresses;
  if (google::protobuf::TextFormat::ParseFromString(text.value_or(""),
                                                    &addresses)) {
    return addresses;
  }
  return absl::DataLossError(file + " is damaged; delete it and restart");
}

// A coordinator's threads queue here instead of polling the folder's lock.
Mutex& IssuingMutex() {
  static Mutex* const mu = new Mutex;
  return *mu;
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
  auto stored = ReadInvitation(path, request.name());
  if (absl::IsNotFound(stored.status())) return unknown;
  PARLEY_RETURN_IF_ERROR(stored.status());
  // The time that comparing hashes takes reveals nothing about the secret.
  if (stored->secret_sha256() != Sha256Hex(request.secret())) return unknown;
  const absl::Time expires = absl::FromUnixSeconds(stored->expires());
  if (now < expires) return stored;
  return InvitationRefused("the invitation expired on " + UtcText(expires));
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
  PARLEY_ASSIGN_OR_RETURN(*files.mutable_addresses(), ReadAddresses(path));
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

absl::Status AnnounceAddresses(const AuthorityFolder& folder,
                               const std::vector<std::string>& current,
                               std::set<std::string> earlier) {
  PARLEY_ASSIGN_OR_RETURN(auto addresses, ReadAddresses(folder.path()));
  if (std::ranges::equal(addresses.current(), current)) return absl::OkStatus();
  earlier.insert(addresses.current().begin(), addresses.current().end());
  earlier.insert(addresses.former().begin(), addresses.former().end());
  for (const std::string& address : current) earlier.erase(address);
  addresses.mutable_current()->Assign(current.begin(), current.end());
  addresses.mutable_former()->Assign(earlier.begin(), earlier.end());
  std::string text;
  PARLEY_CHECK(google::protobuf::TextFormat::PrintToString(addresses, &text));
  return folder.writer().Replace(kAddressesFile, text);
}

absl::StatusOr<std::string> RecoverRevocations(AuthorityFolder& folder,
                                               const std::string& lists) {
  PARLEY_ASSIGN_OR_RETURN(const auto parsed, RevocationLists::Parse(lists));
  PARLEY_ASSIGN_OR_RETURN(const Revocations lost,
                          folder.AssumeRevocations(parsed));
  if (lost.empty()) return "";
  absl::Time since = absl::InfiniteFuture();
  for (const auto& [serial, date] : lost) since = std::min(since, date);
  // This comes first, because only a recovery that fails is repeated.
  PARLEY_ASSIGN_OR_RETURN(const bool had_passwords,
                          RemovePagePasswords(folder, since));

  // A withdrawn invitation may have been used since the restore.
  PARLEY_ASSIGN_OR_RETURN(auto invitations, ReadInvitations(folder));
  std::map<std::string, absl::Time> withdrawn;
  for (auto& [name, stored] : invitations) {
    const int64_t date =
        LatestWithdrawal(folder, name, stored.max_devices() > 0);
    if (date <= stored.after_revocation()) continue;
    if (date >= stored.created()) {
      withdrawn[name] = absl::FromUnixSeconds(date);
    } else {
      stored.set_after_revocation(date);
      PARLEY_RETURN_IF_ERROR(WriteInvitation(folder, name, stored));
    }
  }
  const auto was_uninvited = [&](const CertificateEntry& entry) {
    const std::string& name = entry.subject.name;
    const auto date = withdrawn.find(
        invitations[name].used_by() == entry.fingerprint ? name
                                                         : FleetOfDevice(name));
    return date != withdrawn.end() &&
           entry.period.begin + kBackdate > date->second;
  };
  PARLEY_ASSIGN_OR_RETURN(auto names,
                          folder.CommitRevocations(since, was_uninvited));
  for (const auto& [name, date] : withdrawn) {
    for (const std::string& form : {name, name + "-*"}) {
      if (lost.contains(SerialOfName(form))) names.insert(form);
    }
  }
  return absl::StrCat("recovered revocations that this folder had lost",
                      names.empty() ? "" : ", including those of ",
                      Printable(absl::StrJoin(names, ", "), 1000),
                      had_passwords ? ", and removed their passwords" : "");
}

absl::Status CheckSecret(const std::string& path,
                         const v1::EnrolRequest& request, absl::Time now) {
  return MatchInvitation(path, request, now).status();
}

absl::StatusOr<Granted> EnrolMember(const std::string& path,
                                    const v1::EnrolRequest& request,
                                    absl::Time now) {
  // A stranger's request is not parsed, and does not lock the folder.
  PARLEY_RETURN_IF_ERROR(CheckSecret(path, request, now));
  PARLEY_ASSIGN_OR_RETURN(CertificateRequest parsed,
                          ParseCertificateRequest(request.request()));
  const std::string key = KeyFingerprint(parsed.key.get());
  MutexLock turn(IssuingMutex());
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kServe, now));
  PARLEY_ASSIGN_OR_RETURN(v1::StoredInvitation stored,
                          MatchInvitation(path, request, now));
  const bool is_fleet = stored.max_devices() > 0;
  if (is_fleet) {
    PARLEY_RETURN_IF_ERROR(
        ReleaseFailedPlace(*folder, request.name(), &stored));
  }
  const std::string name =
      is_fleet ? DeviceName(request.name(), key) : request.name();
  const std::optional<CertificateEntry> before = folder->Find(name);
  const bool has_key = before && before->fingerprint == key;
  const bool repeats = is_fleet ? has_key : stored.used_by() == key;
  const InvitationState state =
      StateOfInvitation(*folder, request.name(), stored);
  if (state == InvitationState::kWithdrawn) {
    return InvitationRefused("the invitation was withdrawn");
  }
  if (state == InvitationState::kUsed && !repeats) {
    return InvitationRefused(
        is_fleet ? absl::StrCat(
                       "the invitation has already been used by all of its ",
                       stored.max_devices(), " devices")
                 : "the invitation has already been used (if not by you, the "
                   "operator must revoke this name)");
  }
  if (repeats && has_key && before->IsInForce(now)) {
    absl::StatusOr<Granted> granted = Grant(path, name, std::nullopt);
    if (!absl::IsNotFound(granted.status())) return granted;
    // The earlier call has recorded a certificate, but failed to store it.
    PARLEY_ASSIGN_OR_RETURN(CertificateEntry renewed,
                            folder->Renew(name, {.reuse_key = true}));
    return Grant(path, name, std::move(renewed));
  }
  // AlreadyExists would make a device return at once with a new key.
  if (is_fleet && folder->lists().LatestRevocationOf(
                      name, /*is_member=*/false) != absl::UnixEpoch()) {
    return absl::PermissionDeniedError("the device " + name + " was revoked");
  }
  if (!CheckInvitable(*folder, name, stored.role()).ok()) {
    return InvitationRefused("the invitation's name has been taken since");
  }
  if (!folder->CheckKeyIsFree(name, key).ok()) {
    return absl::AlreadyExistsError("the key is revoked or another member's");
  }

  // This comes first, so that no crash lets too many keys use the invitation.
  if (!repeats) {
    stored.set_used_by(key);
    PARLEY_RETURN_IF_ERROR(
        is_fleet ? CountDevice(*folder, request.name(), stored, name)
                 : WriteInvitation(*folder, name, stored));
  }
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
  const std::vector<CertificatePtr> chain = ParsePeerChain(certificate);
  const CertificateEntry shown = chain.empty()
                                     ? CertificateEntry()
                                     : EntryOfCertificate(chain[0].get(), {});
  const std::string& name = shown.subject.name;
  const absl::Status replaced = absl::PermissionDeniedError(
      "the authority's latest certificate for this name is not for the "
      "caller's key");
  if (!IsMemberName(name)) return replaced;

  // Most calls end here, without locking the folder.
  if (auto granted = Grant(path, name, std::nullopt);
      granted.ok() &&
      granted->credentials.certificate().starts_with(ToPem(chain[0].get())) &&
      !IsRenewalDue(chain[0].get(), now)) {
    return granted;
  }

  MutexLock turn(IssuingMutex());

  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kServe, now));
  const std::optional<CertificateEntry> latest = folder->Find(name);
  if (latest && !latest->revoked && !latest->IsOlderThan(shown)) {
    if (latest->fingerprint != shown.fingerprint) return replaced;
    PARLEY_ASSIGN_OR_RETURN(auto issued, RenewIfDue(*folder, name));
    return Grant(path, name, std::move(issued));
  }
  // The folder is older than the certificate, unless --tls-ca has further
  // authorities.
  PARLEY_ASSIGN_OR_RETURN(const std::string authorities,
                          ReadWhole(folder->Path("ca.pem")));
  if (EntryOfCertificate(chain[0].get(), folder->lists()).revoked ||
      !TrustStore(authorities)
           .Verify(certificate, TlsRole::kClient, now)
           .ok()) {
    return replaced;
  }
  PARLEY_ASSIGN_OR_RETURN(auto issued, folder->Adopt(chain[0].get()));
  PARLEY_ASSIGN_OR_RETURN(Granted granted,
                          Grant(path, name, std::move(issued)));
  granted.adopted = true;
  return granted;
}

absl::Status RenewCoordinator(const std::string& path, const std::string& name,
                              absl::Time now) {
  // A new leader does not wait for the lock of one that hangs.
  PARLEY_ASSIGN_OR_RETURN(
      const auto unlocked,
      AuthorityFolder::Open(path, AuthorityFolder::kRead, now));
  PARLEY_ASSIGN_OR_RETURN(const std::string own,
                          ReadWhole(unlocked->Path(name + ".pem")));
  if (!unlocked->Authorities().front().EndsSoon(now) &&
      !IsRenewalDue(own, now) && HasCertificateIndex(path)) {
    return absl::OkStatus();
  }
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
  if (HasIssuedMoreThan(path, 10000)) {
    return absl::FailedPreconditionError(
        "its authority has more than 10,000 certificates, which are too many "
        "to pin");
  }
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kRead, now));
  v1::SiteKeys keys;
  for (const CertificateEntry& entry : folder->Certificates()) {
    if (entry.subject.role == "client" && entry.IsInForce(now)) {
      (*keys.mutable_fingerprints())[entry.subject.name] = entry.fingerprint;
    }
  }
  PARLEY_RETURN_IF_ERROR(folder->status());
  return keys;
}

}  // namespace parley
