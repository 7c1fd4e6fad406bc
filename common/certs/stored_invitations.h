// The invitations in an authority's folder, each in a file NAME.invitation.
#ifndef PARLEY_COMMON_CERTS_STORED_INVITATIONS_H_
#define PARLEY_COMMON_CERTS_STORED_INVITATIONS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/authority_folder.h"
#include "common/certs/invitation.h"
#include "parley/v1/enrolment.pb.h"

namespace parley {

struct InvitationTerms {
  std::string role;                    // From MemberRoleOf.
  std::vector<std::string> addresses;  // The coordinator's.
  absl::Time expires;
  absl::Duration lifetime = kCertificateLifetime;  // Of the certificate.
  int64_t devices = 0;  // If positive, the invitation is for a fleet.
};

// Returns InvalidArgument for a bad name, and AlreadyExists if the name has a
// valid certificate or is a coordinator's host.
absl::Status CheckInvitable(const AuthorityFolder& folder,
                            const std::string& name, const std::string& role);
// Returns the error that Invite would. A fleet's open invitation is not
// replaced.
absl::Status CheckNewInvitation(const AuthorityFolder& folder,
                                const std::string& name,
                                const InvitationTerms& terms);

// Stores an invitation in place of any earlier one for `name`. The folder must
// be open for writing, and keeps only a hash of the secret. Revoking the name
// withdraws it.
absl::StatusOr<Invitation> Invite(const AuthorityFolder& folder,
                                  const std::string& name,
                                  const InvitationTerms& terms);

// Returns NotFound if there is none, and DataLoss if it is damaged.
absl::StatusOr<v1::StoredInvitation> ReadInvitation(const std::string& path,
                                                    const std::string& name);
absl::Status WriteInvitation(const AuthorityFolder& folder,
                             const std::string& name,
                             const v1::StoredInvitation& stored);
// Counts `device` by adding a byte to NAME.count, from which ReadInvitation
// takes the field `devices`. `stored` is the invitation before that.
absl::Status CountDevice(const AuthorityFolder& folder, const std::string& name,
                         const v1::StoredInvitation& stored,
                         const std::string& device);
// Undoes the latest count, also in `stored`, if its device has received no
// certificate. The folder must be open for writing.
absl::Status ReleaseFailedPlace(const AuthorityFolder& folder,
                                const std::string& name,
                                v1::StoredInvitation* stored);
// Returns the invitations by name, and warns of unreadable ones. A failed
// enrolment is not counted.
absl::StatusOr<std::map<std::string, v1::StoredInvitation>> ReadInvitations(
    const AuthorityFolder& folder);

// Returns the Unix time, or 0. For a fleet, revoking "NAME-*" also counts.
int64_t LatestWithdrawal(const AuthorityFolder& folder, const std::string& name,
                         bool is_fleet);

enum class InvitationState { kOpen, kUsed, kExpired, kWithdrawn };
InvitationState StateOfInvitation(const AuthorityFolder& folder,
                                  const std::string& name,
                                  const v1::StoredInvitation& stored);

// A device is named after its key, so it gets the same name if it repeats its
// request, and no name is given out twice after a restore.
std::string DeviceName(const std::string& fleet,
                       const std::string& fingerprint);
// Returns the `fleet` of such a name, or an empty string for other names.
std::string FleetOfDevice(const std::string& name);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_STORED_INVITATIONS_H_
