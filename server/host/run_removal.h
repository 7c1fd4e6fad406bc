// Finds and deletes the runs that have ended in a folder of runs, which may be
// a queue's. Everything is decided from the files, so the same rules hold with
// and without a coordinator. All functions block on the disk.
#ifndef PARLEY_SERVER_HOST_RUN_REMOVAL_H_
#define PARLEY_SERVER_HOST_RUN_REMOVAL_H_

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A run's folder has this prefix from the moment at which it counts as deleted.
inline constexpr char kRemovedPrefix[] = ".removed-";

struct RemovedRun {
  uint64_t bytes = 0;  // The size of the deleted files.
  // The run's outcome and its privacy loss, if any, for the logs that outlast
  // it.
  std::string summary;
};

// Returns as much of the folder's run file as can be parsed, without opening
// the files that it names. A damaged file may have lost its study, so it gets
// that of the submitted file, or one without members.
v1::RunConfig ParseRunFile(const std::filesystem::path& folder);

// Returns what RunViewer needs to know about the run in `folder`, or NotFound.
absl::StatusOr<v1::RunStatus> ReadRunMembers(const std::string& folder);

// Returns FailedPrecondition if the queue in `parent` has not ended the run, or
// another run that starts from it.
absl::Status CheckNotNeeded(const std::filesystem::path& parent,
                            const std::string& name,
                            bool may_be_queued = false);

// Returns whether the queue above `folder` lists that run as unfinished.
bool IsInQueue(const std::filesystem::path& folder);
// Returns whether a queue has started the run in `folder`, and is done with it.
bool HasLeftQueue(const std::filesystem::path& folder);

// Returns the files and folders from which the run reads its model.
std::vector<std::string> StartPaths(const v1::RunConfig& config);
// Returns whether any of them is in `folder`.
bool StartsFrom(const v1::RunConfig& config, const std::string& folder);

// Deletes the folder PARENT/NAME, without following symbolic links, and
// remembers its name (run_names.h). A crash leaves the run whole or deleted.
//
// Returns InvalidArgument if `name` is not a run's name, NotFound if there is
// no such run, and FailedPrecondition if the run is in the queue, a coordinator
// uses its folder, a run in the queue needs its files, or it never ran.
absl::StatusOr<RemovedRun> RemoveRun(const std::string& parent,
                                     const std::string& name);

// Deletes what a crash during RemoveRun has left.
absl::Status FinishRemovals(const std::string& parent);

// Returns the final status of the last `most` runs that the queue in `parent`
// has executed or cancelled, in the order in which they ended. Skips folders
// that are damaged or that another program made.
absl::StatusOr<std::vector<v1::RunStatus>> EndedRuns(const std::string& parent,
                                                     size_t most);

// Returns the names of the EndedRuns before the last `keep`. Descriptions, and
// runs that were stopped or failed before their first round, are each counted
// separately, so that they cannot displace a model. Damaged runs never expire.
absl::StatusOr<std::vector<std::string>> ExpiredRuns(const std::string& parent,
                                                     int64_t keep);

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_RUN_REMOVAL_H_
