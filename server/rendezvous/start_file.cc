#include "server/rendezvous/start_file.h"

#include <cstdint>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/log.h"
#include "common/base/queue_models.h"
#include "common/base/status_macros.h"
#include "common/files/file_hash.h"
#include "common/files/safetensors.h"
#include "common/setup/start.h"
#include "server/round/run_model.h"

namespace parley {

absl::StatusOr<std::optional<v1::StartFile>> KeepStartFile(
    const v1::RunConfig& config, const ParameterSpec& spec,
    const std::string& folder, bool resume) {
  const bool from_run = config.start().has_run();
  if (!config.start().has_file() && !from_run) return std::nullopt;
  const std::string path = absl::StrCat(folder, "/", kGossipStartFile);
  std::error_code error;
  if (!resume || !std::filesystem::exists(path, error)) {
    const ReadingStartModel reading;
    const absl::StatusOr<ParameterVector> start =
        from_run ? LoadRunModel(config.start().run(), spec) : StartOf(config);
    if (!from_run && (absl::IsNotFound(start.status()) ||
                      absl::IsPermissionDenied(start.status()))) {
      LogWarning("each peer needs its own copy of start.file: ",
                 start.status().message());
      return std::nullopt;
    }
    PARLEY_RETURN_IF_ERROR(start.status());
    PARLEY_RETURN_IF_ERROR(WriteSafetensors(path, spec, *start));
  }
  const OwnModels readable(folder);
  v1::StartFile file;
  int64_t bytes = 0;
  PARLEY_ASSIGN_OR_RETURN(*file.mutable_hash(), HashFile(path, &bytes));
  file.set_bytes(bytes);
  return file;
}

}  // namespace parley
