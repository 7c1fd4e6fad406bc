// Lets a coordinator's folder move: that of `parley serve`, or else a queue's.
// In these functions, `folder` is that of one of its runs.
#ifndef PARLEY_SERVER_STORE_MOVABLE_PATHS_H_
#define PARLEY_SERVER_STORE_MOVABLE_PATHS_H_

#include <string>

#include "parley/v1/run.pb.h"

namespace parley {

// Makes the paths inside the coordinator's folder relative to `folder`.
v1::RunConfig WithMovablePaths(v1::RunConfig config, const std::string& folder);

// Returns the text of the folder's run.textproto, with such paths. In a queue,
// the name comes last, so that a truncated file cannot pass for the run without
// its study or its privacy settings.
std::string PrintStoredRun(v1::RunConfig config, const std::string& folder);

// Returns `earlier`, with the paths of `present` in place of those that differ
// only in where the coordinator's folder was.
v1::RunConfig AfterMove(v1::RunConfig earlier, v1::RunConfig present,
                        const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_MOVABLE_PATHS_H_
