// Keeps the live page's personal passwords in step with the revocations.
#ifndef PARLEY_COMMON_CERTS_PAGE_PASSWORDS_H_
#define PARLEY_COMMON_CERTS_PAGE_PASSWORDS_H_

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/certs/authority_folder.h"

namespace parley {

// These are appended to the folder of `parley serve`.
inline constexpr char kServeSettings[] = "/serve.textproto";
inline constexpr char kServeTokens[] = "/tokens";

// If the authority is that of `parley serve`, removes the personal passwords of
// those who were revoked `since`. Returns whether there were any.
absl::StatusOr<bool> RemovePagePasswords(const AuthorityFolder& folder,
                                         absl::Time since);

}  // namespace parley

#endif  // PARLEY_COMMON_CERTS_PAGE_PASSWORDS_H_
