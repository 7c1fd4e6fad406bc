// Makes a running coordinator follow the changes in its authority's folder.
#ifndef PARLEY_SERVER_PROGRAM_AUTHORITY_FOLLOWER_H_
#define PARLEY_SERVER_PROGRAM_AUTHORITY_FOLLOWER_H_

#include <functional>

#include "absl/status/statusor.h"
#include "server/access/access.h"
#include "server/program/server_settings.h"

namespace parley {

// Returns a function that enforces the current revocations, tells `parley certs
// revoke` so, and tells the sites of changes. It is null without --authority.
absl::StatusOr<std::function<void()>> AuthorityFollower(
    const ServerSettings& settings, Access* access);

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_AUTHORITY_FOLLOWER_H_
