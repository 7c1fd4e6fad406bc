#include "tools/shared/run_files.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "server/host/run_file_reader.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

bool HasRun(const std::string& folder) {
  std::error_code error;
  return std::filesystem::exists(absl::StrCat(folder, "/", kRunFile), error);
}

}  // namespace

absl::StatusOr<RunFiles> RunFiles::Of(const AdminTarget& target,
                                      const std::string& run) {
  RunFiles files;
  const std::string queued = absl::StrCat(target.name, "/", run);
  if (HasRun(target.name)) {
    files.folder_ = target.name;
  } else if (!run.empty() && HasRun(queued)) {
    files.folder_ = queued;
  } else {
    files.coordinator_ = std::make_unique<CoordinatorConnection>(target);
    PARLEY_ASSIGN_OR_RETURN(files.run_, files.coordinator_->ResolveRun(run));
  }
  return files;
}

absl::Status RunFiles::Read(
    v1::RunFile file, uint64_t offset,
    absl::FunctionRef<absl::Status(absl::string_view)> take) {
  if (coordinator_ != nullptr) {
    return coordinator_->ReadFile(run_, file, offset, take);
  }
  PARLEY_ASSIGN_OR_RETURN(const auto reader,
                          RunFileReader::Open(folder_, file, offset));
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const std::string piece, reader->Next());
    if (piece.empty()) return absl::OkStatus();
    PARLEY_RETURN_IF_ERROR(take(piece));
  }
}

absl::StatusOr<std::string> FetchReportPage(const AdminTarget& target,
                                            const std::string& run) {
  PARLEY_ASSIGN_OR_RETURN(RunFiles files, RunFiles::Of(target, run));
  std::string page;
  PARLEY_RETURN_IF_ERROR(
      files.Read(v1::RUN_FILE_REPORT, 0, [&page](absl::string_view piece) {
        absl::StrAppend(&page, piece);
        return absl::OkStatus();
      }));
  return page;
}

}  // namespace parley
