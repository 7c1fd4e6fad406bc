// Keeps the live page's personal passwords in step with the revocations.
#ifndef PARLEY_COMMON_CERTS_PAGE_PASSWORDS_H_
#define PARLEY_COMMON_CERTS_PAGE_PASSWORDS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/authority_folder.h"
#include "common/rpc/tls/credentials.h"

namespace parley {

// These are appended to the folder of `parley serve`.
inline constexpr char kServeSettings[] = "/serve.textproto";
inline constexpr char kServeTokens[] = "/tokens";

inline constexpr char kRemovedPasswords[] =
    "removed revoked members' passwords for the live page";

// If the authority is that of `parley serve`, removes the personal passwords of
// those who were revoked `since`, or earlier and have been neither invited nor
// admitted again. Returns whether there were any.
absl::StatusOr<bool> RemovePagePasswords(const AuthorityFolder& folder,
                                         absl::Time since);

// Returns the numbers of that file's lines whose name is no member's. A
// revocation misses such a password if the name is misspelled.
absl::StatusOr<std::vector<size_t>> PasswordsOfNonMembers(
    const AuthorityFolder& folder);

// Returns whether the lists of `tls` revoke `name`. That ends only if there is
// an `authority` that has admitted the name again, and `tokens` has been saved
// since. It must be the file that RemovePagePasswords edits, because any other
// may still have the old password.
bool IsRevokedUser(const std::string& name, const TlsFiles& tls,
                   const std::string& authority, const std::string& tokens);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_PAGE_PASSWORDS_H_
