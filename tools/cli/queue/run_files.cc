#include "tools/cli/queue/run_files.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "server/host/run_file_reader.h"
#include "server/store/run_store.h"
#include "tools/cli/queue/admin_target.h"

namespace parley {
namespace {

bool HasRun(const std::string& folder) {
  std::error_code error;
  return std::filesystem::exists(absl::StrCat(folder, "/", kRunFile), error);
}

}  // namespace

absl::StatusOr<RunFiles> RunFiles::Of(const std::string& target,
                                      const Security& security,
                                      const std::string& run) {
  RunFiles files;
  const std::string queued = absl::StrCat(target, "/", run);
  if (HasRun(target)) {
    files.folder_ = target;
  } else if (!run.empty() && HasRun(queued)) {
    files.folder_ = queued;
  } else {
    files.run_ = run;
    PARLEY_ASSIGN_OR_RETURN(files.client_,
                            ConnectTo(target, security, &files.run_));
  }
  return files;
}

absl::Status RunFiles::Read(
    v1::RunFile file, uint64_t offset,
    absl::FunctionRef<absl::Status(absl::string_view)> take) {
  if (client_ != nullptr) return client_->ReadFile(run_, file, offset, take);
  PARLEY_ASSIGN_OR_RETURN(const auto reader,
                          RunFileReader::Open(folder_, file, offset));
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const std::string piece, reader->Next());
    if (piece.empty()) return absl::OkStatus();
    PARLEY_RETURN_IF_ERROR(take(piece));
  }
}

absl::StatusOr<std::string> FetchReportPage(const std::string& target,
                                            const Security& security,
                                            const std::string& run) {
  PARLEY_ASSIGN_OR_RETURN(RunFiles files, RunFiles::Of(target, security, run));
  std::string page;
  PARLEY_RETURN_IF_ERROR(
      files.Read(v1::RUN_FILE_REPORT, 0, [&page](absl::string_view piece) {
        absl::StrAppend(&page, piece);
        return absl::OkStatus();
      }));
  return page;
}

}  // namespace parley
