// Reads a run's files from a local folder or from its coordinator.
#ifndef PARLEY_TOOLS_SHARED_RUN_FILES_H_
#define PARLEY_TOOLS_SHARED_RUN_FILES_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "parley/v1/admin.pb.h"
#include "tools/shared/coordinator_connection.h"

namespace parley {

class RunFiles {
 public:
  // `target` is a run folder (read without a coordinator), a queue folder or
  // HOST:PORT. `run` selects one of several runs. Fails as ResolveRun does.
  static absl::StatusOr<RunFiles> Of(const AdminTarget& target,
                                     const std::string& run);

  // Has the same contract as AdminClient::ReadFile.
  absl::Status Read(v1::RunFile file, uint64_t offset,
                    absl::FunctionRef<absl::Status(absl::string_view)> take);

 private:
  std::string folder_;  // empty if the files come from the coordinator
  std::unique_ptr<CoordinatorConnection> coordinator_;
  std::string run_;  // the run's name on the coordinator
};

// Returns the report page of a run, which also holds its description and exact
// fit. Takes the arguments of RunFiles::Of, and fails as it and Read do.
absl::StatusOr<std::string> FetchReportPage(const AdminTarget& target,
                                            const std::string& run);

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_RUN_FILES_H_
