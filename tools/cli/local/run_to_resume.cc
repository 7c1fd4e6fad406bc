#include "tools/cli/local/run_to_resume.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/features/client_state.h"
#include "common/wire/peer_checkpoint.h"
#include "server/host/queue_folder.h"
#include "server/host/run_names.h"
#include "server/store/recorded_run.h"
#include "server/store/run_store.h"
#include "tools/shared/run_folder.h"

namespace parley {

absl::StatusOr<std::string> LatestRunFolder(const std::string& parent,
                                            const std::string& name) {
  PARLEY_ASSIGN_OR_RETURN(const auto entries, ListFolderEntries(parent));
  const std::string prefix = name + "-";
  uint64_t highest = 0;
  for (absl::string_view entry : entries) {
    uint64_t number = 0;
    if (absl::ConsumePrefix(&entry, prefix) &&
        absl::SimpleAtoi(entry, &number)) {
      highest = std::max(highest, number);
    }
  }
  if (highest > 0) return absl::StrCat(parent, "/", prefix, highest);
  return absl::NotFoundError(
      absl::StrCat("there is no run ", parent, "/", prefix,
                   "N to resume; name its folder with --dir"));
}

absl::Status CheckResumable(const std::string& folder,
                            const v1::RunConfig& config) {
  const std::filesystem::path path(folder);
  std::error_code error;
  const bool started = std::filesystem::exists(path / kServerLog, error);
  if (!started && !std::filesystem::exists(path / kJournalFile, error)) {
    return MakeEmptyFolder(folder);
  }
  if (IsRunning(folder)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the run in ", folder, " is still running; see parley watch ", folder));
  }
  if (!started &&
      std::filesystem::is_regular_file(path / ".." / kQueueFile, error)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the run in ", folder,
        " belongs to a queue, whose coordinator resumes its unfinished runs"));
  }
  if (const auto run = ReadRunOutline(folder);
      config.has_gossip() && run.ok() && run->membership &&
      !AnyKeepsCheckpoints(*run->membership)) {
    return absl::FailedPreconditionError(
        absl::StrCat("cannot resume the gossip run in ", folder,
                     ": its peers kept no checkpoints, and have exited; "
                     "start a new run, with start.file if a model was saved"));
  }
  return absl::OkStatus();
}

bool ClientsKeepState(const v1::RunConfig& config) {
  const auto& custom = config.model().custom();
  return config.has_gossip() || KeepsClientState(config) ||
         HasPersonalLayers(config) ||
         std::ranges::any_of(
             custom.merge(),
             [](const auto& merge) { return merge.rule() == v1::LOCAL; }) ||
         std::ranges::any_of(custom.spec().tensors(), [](const auto& tensor) {
           return tensor.merge() == v1::LOCAL;
         });
}

}  // namespace parley
