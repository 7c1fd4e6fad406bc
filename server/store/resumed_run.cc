#include "server/store/resumed_run.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/features/rules/validate.h"
#include "common/setup/earlier_defaults.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "server/store/checkpoint.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"

namespace parley {

// What is damaged RunStore::Open tells.
bool HasBegun(const std::string& folder) {
  if (!ListCheckpoints(folder).empty()) return true;
  const absl::StatusOr<RunOutline> run = ReadRunOutline(folder);
  return run.ok() && (run->has_rounds || run->membership.has_value());
}

absl::StatusOr<v1::RunConfig> ConfigToResume(const std::string& folder,
                                             const v1::RunConfig& written,
                                             v1::RunConfig config) {
  if (!HasBegun(folder)) return config;
  const absl::StatusOr<WrittenRun> then =
      ReadWrittenRun(absl::StrCat(folder, "/", kWrittenFile));
  const absl::StatusOr<WrittenRun> filled =
      ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
  if (absl::IsNotFound(then.status())) {
    KeepDefaultsOf01(written, &config);
  } else {
    absl::Status read = then.status();
    read.Update(filled.status());
    if (!read.ok()) {
      LogWarning(
          "cannot read the run's original settings, so unset fields get this "
          "release's defaults: ",
          read.message());
      return config;
    }
    KeepDefaults(then->written, filled->written, written, &config);
    // The run file still lists any columns that the preparation has dropped.
    if (const v1::Data& used = filled->written.data();
        !used.prepare().prepared().empty() &&
        std::ranges::equal(then->written.data().columns(),
                           written.data().columns())) {
      *config.mutable_data()->mutable_columns() = used.columns();
    }
  }
  if (filled.ok()) KeepNumbers(filled->written, written, &config);
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  return config;
}

namespace {

absl::StatusOr<ResumedRun> Resume(const std::string& folder,
                                  const std::string& path,
                                  absl::Span<const std::string> overrides,
                                  const WrittenRun& run) {
  std::error_code error;  // one of them is not there
  if (!std::filesystem::equivalent(path, absl::StrCat(folder, "/", kRunFile),
                                   error)) {
    PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config,
                            ConfigToResume(folder, run.written, run.config));
    return ResumedRun{std::move(config), PrintWritten(run)};
  }
  const std::string kept = absl::StrCat(folder, "/", kWrittenFile);
  if (!std::filesystem::exists(kept, error)) {
    // It is of Parley 0.1, or somebody's own that has not run yet.
    return ResumedRun{run.config, HasBegun(folder) ? "" : PrintWritten(run)};
  }
  if (overrides.empty()) return ResumedRun{run.config, ""};
  const absl::StatusOr<WrittenRun> written = ReadWrittenRun(kept, overrides);
  if (written.ok()) return ResumedRun{run.config, PrintWritten(*written)};
  LogWarning("cannot record the --set overrides in ", kept, ": ",
             written.status().message());
  return ResumedRun{run.config, ""};
}

}  // namespace

absl::StatusOr<ResumedRun> ResumeRun(const std::string& folder,
                                     const std::string& path,
                                     absl::Span<const std::string> overrides,
                                     const WrittenRun& run) {
  PARLEY_ASSIGN_OR_RETURN(ResumedRun resumed,
                          Resume(folder, path, overrides, run));
  // Only a run of Parley 0.4 or earlier has begun without choosing its split.
  if (HasBegun(folder)) StateSplit(/*by_content=*/false, &resumed.config);
  if (resumed.config.model().has_custom()) return resumed;
  // A new run would have it from its data on; this one began without.
  v1::Data* data = resumed.config.mutable_data();
  if (!data->has_by_name() && HasBegun(folder)) data->set_by_name(false);
  return resumed;
}

}  // namespace parley
