// The Flower apps that an operator has installed for a queue. `apps` is the
// folder that has a subfolder for each.
#ifndef PARLEY_SERVER_ASSEMBLY_INSTALLED_APP_H_
#define PARLEY_SERVER_ASSEMBLY_INSTALLED_APP_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/bridge/app_process.h"
#include "parley/v1/run.pb.h"

namespace parley {

// In a run's folder, the working folder of its ServerApp.
inline constexpr char kAppFolder[] = "app";

// Returns the full name, the version and the whole run config of the app that a
// submitted run asks for. Returns InvalidArgument if it is not installed, or if
// the run config does not suit it.
absl::StatusOr<v1::Custom> ResolveInstalledApp(const std::string& apps,
                                               const v1::Custom& asked);

// Starts the ServerApp of the run in `folder`.
absl::StatusOr<std::unique_ptr<AppProcess>> StartInstalledApp(
    const std::string& apps, const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_ASSEMBLY_INSTALLED_APP_H_
