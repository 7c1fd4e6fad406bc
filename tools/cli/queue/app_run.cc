#include "tools/cli/queue/app_run.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/data/encoding.h"
#include "common/features/rules/offered_datasets.h"
#include "common/files/file_io.h"

namespace parley {

bool NamesApp(const std::string& argument) {
  std::error_code error;
  return std::filesystem::is_directory(argument, error) ||
         (IsAppName(argument) && !std::filesystem::exists(argument, error));
}

absl::StatusOr<std::string> RunFileForApp(
    const std::string& app, const std::vector<std::string>& run_config,
    int min_sites) {
  v1::RunConfig run;
  run.mutable_messages();
  run.mutable_cohort()->set_min(min_sites);
  v1::Custom& custom = *run.mutable_model()->mutable_custom();
  const auto attach = [&custom](const char* key,
                                const std::string& path) -> absl::Status {
    PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(path));
    (*custom.mutable_params())[key] = DecodeMarkedText(text);
    return absl::OkStatus();
  };
  if (std::error_code error; std::filesystem::is_directory(app, error)) {
    custom.set_name(std::filesystem::canonical(app, error).filename().string());
    PARLEY_RETURN_IF_ERROR(attach("flower.project", app + "/pyproject.toml"));
    LogInfo(
        "no code is sent: the installed copies of the app will run, with the "
        "run config of this one");
  } else {
    const size_t version = std::min(app.find("=="), app.size());
    custom.set_name(app.substr(1, version - 1));
    if (version < app.size())
      (*custom.mutable_params())["flower.version"] = app.substr(version + 2);
  }
  if (run_config.size() == 1 && run_config[0].ends_with(".toml")) {
    PARLEY_RETURN_IF_ERROR(attach("flower.changes_toml", run_config[0]));
  } else if (!run_config.empty()) {
    (*custom.mutable_params())["flower.changes"] =
        absl::StrJoin(run_config, " ");
  }
  std::string name = custom.name().substr(custom.name().rfind('/') + 1, 50);
  std::ranges::replace_if(
      name, [](char c) { return !absl::ascii_isalnum(c) && c != '_'; }, '-');
  run.set_name(name);
  return PrintRun(run);
}

}  // namespace parley
