// The configuration of a resumed run, which an earlier release may have begun.
#ifndef PARLEY_SERVER_STORE_RESUMED_RUN_H_
#define PARLEY_SERVER_STORE_RESUMED_RUN_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/config/run_text.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns whether the folder records rounds, or the peers of a gossip run.
bool HasBegun(const std::string& folder);

struct ResumedRun {
  v1::RunConfig config;  // to resume with
  std::string text;      // replaces written.textproto unless it is empty
};

// Resolves `run`, which was read from `path` with `overrides`. If the run in
// `folder` has begun, it gets its original settings, and fails like
// UpgradeStoredRun. RunStore::Open checks whether other fields may differ.
absl::StatusOr<ResumedRun> ResumeRun(const std::string& folder,
                                     const std::string& path,
                                     absl::Span<const std::string> overrides,
                                     const WrittenRun& run);

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_RESUMED_RUN_H_
