// The configuration of a resumed run, which an earlier release may have begun.
#ifndef PARLEY_SERVER_STORE_RESUMED_RUN_H_
#define PARLEY_SERVER_STORE_RESUMED_RUN_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/config/run_text.h"
#include "parley/v1/run.pb.h"

namespace parley {

// `config` is `written` with today's defaults. If the run in `folder` has
// begun, returns it with the original defaults in the fields that were unset
// then and are unset now; otherwise unchanged. Returns InvalidArgument if the
// result is invalid. RunStore::Open checks whether other fields may differ.
absl::StatusOr<v1::RunConfig> ConfigToResume(const std::string& folder,
                                             const v1::RunConfig& written,
                                             v1::RunConfig config);

// Returns whether the folder records rounds, or the peers of a gossip run.
bool HasBegun(const std::string& folder);

struct ResumedRun {
  v1::RunConfig config;  // to resume with
  std::string text;      // replaces written.textproto unless it is empty
};

// Resolves `run`, which was read from `path` with `overrides`. If `path` is the
// folder's generated run.textproto, its defaults are used as they are. Fails
// like ConfigToResume.
absl::StatusOr<ResumedRun> ResumeRun(const std::string& folder,
                                     const std::string& path,
                                     absl::Span<const std::string> overrides,
                                     const WrittenRun& run);

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_RESUMED_RUN_H_
