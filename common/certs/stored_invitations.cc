#include "common/certs/stored_invitations.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "google/protobuf/text_format.h"

namespace parley {
namespace {

constexpr char kInvitationEnding[] = ".invitation";
constexpr char kCountEnding[] = ".count";
constexpr char kLatestEnding[] = ".latest";
constexpr size_t kDeviceDigits = 16;

// Returns whether the device that was counted last has received no certificate.
absl::StatusOr<bool> HasFailedPlace(const AuthorityFolder& folder,
                                    const std::string& name,
                                    const v1::StoredInvitation& stored) {
  if (stored.devices() == 0) return false;
  const auto latest = ReadWhole(folder.Path(name + kLatestEnding));
  if (absl::IsNotFound(latest.status())) return false;
  PARLEY_RETURN_IF_ERROR(latest.status());
  absl::string_view device = *latest;
  // The file is quicker to find than the record, which is written before it.
  if (!absl::ConsumePrefix(&device, absl::StrCat(stored.devices(), " ")) ||
      FileReader::Open(folder.Path(absl::StrCat(device, ".pem"))).ok() ||
      folder.Find(std::string(device))) {
    return false;
  }
  PARLEY_RETURN_IF_ERROR(folder.status());
  return true;
}

// Returns whether the key that has used a single member's invitation has
// received no certificate. An earlier one had ended when the name was invited.
bool HasFailedUse(const AuthorityFolder& folder, const std::string& name,
                  const v1::StoredInvitation& stored) {
  const std::optional<CertificateEntry> latest = folder.Find(name);
  if (!folder.status().ok()) return false;
  if (!latest) return true;
  const absl::Time end = latest->revoked.value_or(latest->period.end);
  return latest->fingerprint != stored.used_by() &&
         absl::ToUnixSeconds(end) <=
             std::max(stored.created(), stored.after_revocation());
}

}  // namespace

int64_t LatestWithdrawal(const AuthorityFolder& folder, const std::string& name,
                         bool is_fleet) {
  return absl::ToUnixSeconds(std::max(
      folder.lists().LatestRevocationOf(name),
      folder.lists().LatestRevocationOf(is_fleet ? name + "-" : name)));
}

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
  } else if (before->IsInForce(folder.now()) ||
             before->subject.role == "coordinator") {
    return absl::AlreadyExistsError(absl::StrCat(
        name,
        " already has a certificate; to replace it, first run `parley "
        "certs revoke ",
        name, " --dir ", folder.path(), "`"));
  }
  return folder.CheckHostsAreFree(subject);
}

absl::Status CheckNewInvitation(const AuthorityFolder& folder,
                                const std::string& name,
                                const InvitationTerms& terms) {
  PARLEY_RETURN_IF_ERROR(CheckInvitable(folder, name, terms.role));
  if (terms.devices > 0 && (name.size() > 40 || terms.role != "client")) {
    return absl::InvalidArgumentError(
        "a fleet must have the role site, and a name of at most 40 characters");
  }
  const auto before = ReadInvitation(folder.path(), name);
  if (before.ok() && before->max_devices() > 0 &&
      StateOfInvitation(folder, name, *before) == InvitationState::kOpen) {
    return absl::AlreadyExistsError(
        absl::StrCat("the fleet ", name,
                     " has an open invitation; to replace it, first run "
                     "`parley certs revoke ",
                     name, "`, which keeps the enrolled devices"));
  }
  return folder.status();
}

absl::StatusOr<Invitation> Invite(const AuthorityFolder& folder,
                                  const std::string& name,
                                  const InvitationTerms& terms) {
  PARLEY_RETURN_IF_ERROR(CheckNewInvitation(folder, name, terms));
  Invitation invitation = {name, terms.addresses, terms.role,
                           "",   MakeSecret(),    terms.devices > 0};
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
  stored.set_after_revocation(
      LatestWithdrawal(folder, name, invitation.is_fleet));
  stored.set_created(absl::ToUnixSeconds(folder.now()));
  stored.set_max_devices(terms.devices);
  PARLEY_RETURN_IF_ERROR(WriteInvitation(folder, name, stored));
  if (invitation.is_fleet) {
    PARLEY_RETURN_IF_ERROR(folder.writer().Replace(name + kCountEnding, ""));
  }
  return invitation;
}

absl::StatusOr<v1::StoredInvitation> ReadInvitation(const std::string& path,
                                                    const std::string& name) {
  if (!IsMemberName(name)) return absl::NotFoundError("the name is invalid");
  const std::string file = absl::StrCat(path, "/", name, kInvitationEnding);
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(file));
  v1::StoredInvitation stored;
  if (google::protobuf::TextFormat::ParseFromString(text, &stored) &&
      !MemberRoleOf(stored.role()).empty()) {
    if (stored.max_devices() == 0) return stored;
    PARLEY_ASSIGN_OR_RETURN(
        const auto count,
        FileReader::Open(absl::StrCat(path, "/", name, kCountEnding)));
    stored.set_devices(static_cast<int64_t>(count->size()));
    return stored;
  }
  return absl::DataLossError(file + " is damaged; invite this name again");
}

absl::Status WriteInvitation(const AuthorityFolder& folder,
                             const std::string& name,
                             const v1::StoredInvitation& stored) {
  std::string text;
  PARLEY_CHECK(google::protobuf::TextFormat::PrintToString(stored, &text));
  return folder.writer().Replace(name + kInvitationEnding, text);
}

absl::StatusOr<std::map<std::string, v1::StoredInvitation>> ReadInvitations(
    const AuthorityFolder& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto files, ListFolderEntries(folder.path()));
  std::map<std::string, v1::StoredInvitation> all;
  for (const std::string& file : files) {
    if (!file.ends_with(kInvitationEnding)) continue;
    const std::string name(absl::StripSuffix(file, kInvitationEnding));
    if (auto stored = ReadInvitation(folder.path(), name); stored.ok()) {
      if (HasFailedPlace(folder, name, *stored).value_or(false))
        stored->set_devices(stored->devices() - 1);
      all[name] = *std::move(stored);
    } else {
      LogWarning(stored.status().message());
    }
  }
  return all;
}

absl::Status CountDevice(const AuthorityFolder& folder, const std::string& name,
                         const v1::StoredInvitation& stored,
                         const std::string& device) {
  PARLEY_RETURN_IF_ERROR(folder.writer().Replace(
      name + kLatestEnding, absl::StrCat(stored.devices() + 1, " ", device)));
  return folder.writer().Append(name + kCountEnding, ".");
}

absl::Status ReleaseFailedPlace(const AuthorityFolder& folder,
                                const std::string& name,
                                v1::StoredInvitation* stored) {
  PARLEY_ASSIGN_OR_RETURN(const bool failed,
                          HasFailedPlace(folder, name, *stored));
  if (!failed) return absl::OkStatus();
  stored->set_devices(stored->devices() - 1);
  return folder.writer().Replace(name + kCountEnding,
                                 std::string(stored->devices(), '.'));
}

InvitationState StateOfInvitation(const AuthorityFolder& folder,
                                  const std::string& name,
                                  const v1::StoredInvitation& stored) {
  const bool is_fleet = stored.max_devices() > 0;
  if (LatestWithdrawal(folder, name, is_fleet) > stored.after_revocation()) {
    return InvitationState::kWithdrawn;
  }
  if (is_fleet
          ? stored.devices() >= stored.max_devices()
          : !stored.used_by().empty() && !HasFailedUse(folder, name, stored)) {
    return InvitationState::kUsed;
  }
  return folder.now() < absl::FromUnixSeconds(stored.expires())
             ? InvitationState::kOpen
             : InvitationState::kExpired;
}

std::string DeviceName(const std::string& fleet,
                       const std::string& fingerprint) {
  return absl::StrCat(
      fleet, "-",
      absl::StripPrefix(fingerprint, "sha256:").substr(0, kDeviceDigits));
}

std::string FleetOfDevice(const std::string& name) {
  const size_t dash = name.find_last_not_of("0123456789abcdef");
  return dash != name.npos && name[dash] == '-' &&
                 name.size() == dash + 1 + kDeviceDigits
             ? name.substr(0, dash)
             : "";
}

}  // namespace parley
