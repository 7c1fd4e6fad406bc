// What an authority does on a coordinator's machine: it enrols members and
// renews their certificates.
#ifndef PARLEY_COMMON_CERTS_ONLINE_AUTHORITY_H_
#define PARLEY_COMMON_CERTS_ONLINE_AUTHORITY_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/authority_folder.h"
#include "common/certs/stored_invitations.h"
#include "parley/v1/enrolment.pb.h"

namespace parley {

inline constexpr char kAddressesFile[] = "addresses.textproto";

// Stores the addresses that members are told to use. Those that it replaces,
// and the `earlier` ones, are announced as former addresses.
absl::Status AnnounceAddresses(const AuthorityFolder& folder,
                               const std::vector<std::string>& current,
                               std::set<std::string> earlier);

// Reapplies the revocations in the PEM `lists` that a restore has lost, and
// also revokes what those members have obtained since, and their passwords.
// Returns a sentence about them, which is empty if none was lost, or the errors
// of AuthorityFolder::AssumeRevocations.
absl::StatusOr<std::string> RecoverRevocations(AuthorityFolder& folder,
                                               const std::string& lists);

struct Granted {
  v1::MemberCredentials credentials;
  std::optional<CertificateEntry> issued;  // Absent if nothing new was issued.
  bool adopted = false;  // The caller's certificate was not on record.
};

// The functions below take the folder's path, and lock it while they write.

// Returns PermissionDenied unless the request has the secret of an invitation.
absl::Status CheckSecret(const std::string& path,
                         const v1::EnrolRequest& request, absl::Time now);

// Implements Enrolment.Enrol. The key that has used an invitation may repeat
// the call, since the reply can get lost.
absl::StatusOr<Granted> EnrolMember(const std::string& path,
                                    const v1::EnrolRequest& request,
                                    absl::Time now);

// Implements Members.Refresh for the verified PEM `certificate`. Returns
// PermissionDenied if its name has since been certified for another key.
absl::StatusOr<Granted> RefreshMember(const std::string& path,
                                      const std::string& certificate,
                                      absl::Time now);

// Renews the authority itself and the certificate of `name`, if they are due.
absl::Status RenewCoordinator(const std::string& path, const std::string& name,
                              absl::Time now);

// Returns FailedPrecondition for more than 10,000 certificates.
absl::StatusOr<v1::SiteKeys> SiteKeysIn(const std::string& path,
                                        absl::Time now);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_ONLINE_AUTHORITY_H_
