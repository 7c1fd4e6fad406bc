#include "tools/shared/pipes.h"

#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/setup/sources.h"

namespace parley {

absl::Status CheckNotPipe(const std::string& path, absl::string_view reader) {
  std::error_code error;
  if (!std::filesystem::is_fifo(path, error)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(path, " is a pipe, which ", reader,
                   " could not read again; save it as a file"));
}

absl::Status CheckClientsReadNoPipe(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  if (!data.has_train()) return absl::OkStatus();
  std::vector<std::string> paths =
      PathsOf(SourceOf(config, data.train(), "train"));
  paths.push_back(data.partition().index_file().path());
  for (const std::string& path : paths) {
    PARLEY_RETURN_IF_ERROR(CheckNotPipe(path, "the run's client processes"));
  }
  return absl::OkStatus();
}

}  // namespace parley
