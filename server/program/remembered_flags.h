// The flags that a coordinator inherits from the previous one in its folder.
#ifndef PARLEY_SERVER_PROGRAM_REMEMBERED_FLAGS_H_
#define PARLEY_SERVER_PROGRAM_REMEMBERED_FLAGS_H_

#include "absl/status/status.h"
#include "server/program/server_settings.h"

namespace parley {

// Completes `settings` from the folder's endpoint.json if it has --resume or
// --queue. Each guard is inherited on its own, unless its flag is given or
// --forget names it. The addresses are inherited only by --resume without
// --listen; otherwise the address may remain empty.
//
// Fails if the file is damaged, if --forget names no guard, or if --insecure
// would weaken remembered TLS.
absl::Status InheritFlags(ServerSettings* settings);

// Returns FailedPrecondition if the folder has come to remember a guard that
// `settings` lack, as it may while a standby waits.
absl::Status CheckNoNewGuards(ServerSettings settings);

}  // namespace parley

#endif  // PARLEY_SERVER_PROGRAM_REMEMBERED_FLAGS_H_
