#include "server/store/resumed_run.h"

#include <filesystem>
#include <system_error>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/setup/load.h"
#include "common/setup/stored_run.h"
#include "server/store/checkpoint.h"
#include "server/store/data_hash.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"

namespace parley {

// What is damaged RunStore::Open tells.
bool HasBegun(const std::string& folder) {
  if (!ListCheckpoints(folder).empty()) return true;
  const absl::StatusOr<RunOutline> run = ReadRunOutline(folder);
  return run.ok() && (run->has_rounds || run->membership.has_value());
}

namespace {

// Returns ResumedRun::text.
std::string TextToKeep(const std::string& folder, const std::string& path,
                       absl::Span<const std::string> overrides,
                       const WrittenRun& run) {
  std::error_code error;  // one of them is not there
  if (!std::filesystem::equivalent(path, absl::StrCat(folder, "/", kRunFile),
                                   error)) {
    return PrintWritten(run);
  }
  const std::string kept = absl::StrCat(folder, "/", kWrittenFile);
  if (!std::filesystem::exists(kept, error)) {
    // It is of Parley 0.1, or somebody's own that has not run yet.
    return HasBegun(folder) ? "" : PrintWritten(run);
  }
  if (overrides.empty()) return "";
  const absl::StatusOr<WrittenRun> written = ReadWrittenRun(kept, overrides);
  if (written.ok()) return PrintWritten(*written);
  LogWarning("cannot record the --set overrides in ", kept, ": ",
             written.status().message());
  return "";
}

}  // namespace

absl::StatusOr<ResumedRun> ResumeRun(const std::string& folder,
                                     const std::string& path,
                                     absl::Span<const std::string> overrides,
                                     const WrittenRun& run) {
  ResumedRun resumed = {run.config, TextToKeep(folder, path, overrides, run)};
  if (HasBegun(folder)) {
    PARLEY_ASSIGN_OR_RETURN(resumed.config,
                            UpgradeStoredRun(folder, run.written, run.config));
    PARLEY_RETURN_IF_ERROR(CheckDataHash(resumed.config, folder));
  } else if (std::error_code error; std::filesystem::exists(
                 absl::StrCat(folder, "/", kWrittenFile), error)) {
    // The sites may have approved or rejected the run as it is stored.
    if (const auto stored = ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
        stored.ok()) {
      DropNewDefaults(stored->written, run.written, &resumed.config);
    }
  }
  return resumed;
}

}  // namespace parley
