#include "server/round/personal_start.h"

#include <cstdint>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/features/personal.h"
#include "common/files/file_hash.h"
#include "common/files/safetensors.h"
#include "common/setup/start.h"
#include "server/round/run_model.h"

namespace parley {

absl::StatusOr<ParameterVector> PersonalStartOf(const v1::RunConfig& config) {
  if (config.start().has_file() || config.start().has_run()) {
    PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
    const absl::StatusOr<ParameterVector> whole = WholeStartOf(config);
    if (whole.ok()) return LocalPart(spec, *whole);
  }
  return UntrainedPersonalLayers(config);
}

absl::StatusOr<std::optional<v1::StartFile>> KeepPersonalStart(
    const v1::RunConfig& config, const ParameterSpec& spec,
    const std::string& folder, bool resume) {
  const bool saved = config.start().has_file() || config.start().has_run();
  if (!HasPersonalLayers(config) || !saved || folder.empty()) {
    return std::nullopt;
  }
  const std::string path = absl::StrCat(folder, "/", kPersonalStartFile);
  std::error_code error;
  if (!resume || !std::filesystem::exists(path, error)) {
    PARLEY_ASSIGN_OR_RETURN(const ParameterVector start,
                            PersonalStartOf(config));
    PARLEY_RETURN_IF_ERROR(WriteSafetensors(path, LocalSpec(spec), start));
  }
  const OwnModels readable(folder);
  v1::StartFile file;
  int64_t bytes = 0;
  PARLEY_ASSIGN_OR_RETURN(*file.mutable_hash(), HashFile(path, &bytes));
  file.set_bytes(bytes);
  return file;
}

}  // namespace parley
