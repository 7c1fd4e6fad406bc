// What an authority does on a coordinator's machine: it invites members, enrols
// them and renews their certificates.
#ifndef PARLEY_COMMON_CERTS_ONLINE_AUTHORITY_H_
#define PARLEY_COMMON_CERTS_ONLINE_AUTHORITY_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/authority_folder.h"
#include "common/certs/invitation.h"
#include "parley/v1/enrolment.pb.h"

namespace parley {

struct InvitationTerms {
  std::string role;     // From MemberRoleOf.
  std::string address;  // The coordinator's.
  absl::Time expires;
  absl::Duration lifetime = kCertificateLifetime;  // Of the certificate.
};

// Returns InvalidArgument for a bad name, and AlreadyExists if the name has a
// valid certificate or is a coordinator's host.
absl::Status CheckInvitable(const AuthorityFolder& folder,
                            const std::string& name, const std::string& role);

// Stores an invitation in place of any earlier one for `name`. The folder must
// be open for writing, and keeps only a hash of the secret.
absl::StatusOr<Invitation> Invite(const AuthorityFolder& folder,
                                  const std::string& name,
                                  const InvitationTerms& terms);

// Returns whether `name` had an unused invitation.
absl::StatusOr<bool> WithdrawInvitation(const AuthorityFolder& folder,
                                        const std::string& name);

struct Granted {
  v1::MemberCredentials credentials;
  std::optional<CertificateEntry> issued;  // Absent if nothing new was issued.
};

// The functions below take the folder's path, and lock it while they write.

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

absl::StatusOr<v1::SiteKeys> SiteKeysIn(const std::string& path,
                                        absl::Time now);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_ONLINE_AUTHORITY_H_
