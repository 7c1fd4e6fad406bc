// The line that `parley invite` prints and `parley join` reads.
#ifndef PARLEY_COMMON_CERTS_INVITATION_H_
#define PARLEY_COMMON_CERTS_INVITATION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/rpc/tls/public_key.h"

namespace parley {

inline constexpr absl::string_view kInvitationPrefix = "parley://";

// Its text is parley://NAME@HOST:PORT/ROLE/AUTHORITY/SECRET. The name and the
// role inform the invited member; the authority grants what it has stored.
struct Invitation {
  std::string name;
  std::vector<std::string> addresses;  // Separated by commas in the text.
  std::string role;                    // As in a certificate.
  std::string authority;  // The KeyFingerprint of the authority's key.
  std::string secret;     // From MakeSecret.
  // A fleet's invitation has the ROLE "device", and its name is a prefix.
  bool is_fleet = false;
};

std::string PrintInvitation(const Invitation& invitation);
// Returns InvalidArgument, with a message that does not quote `text`.
absl::StatusOr<Invitation> ParseInvitation(absl::string_view text);

// Returns whether `name` is 1 to 128 letters, digits, ".", "_" and "-", and
// begins with a letter or digit, so that it is safe as a file name.
bool IsMemberName(absl::string_view name);

// Returns the certificate's role for "site", "analyst", "viewer" or "operator",
// or for a member's role itself. Returns an empty string for other words.
std::string MemberRoleOf(absl::string_view word);
// The reverse: returns "site" for "client", for example.
std::string RoleInInvitation(const std::string& role);

// Returns 128 random bits in hexadecimal.
std::string MakeSecret();

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_INVITATION_H_
