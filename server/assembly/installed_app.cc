#include "server/assembly/installed_app.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "server/store/run_store.h"

namespace parley {

absl::StatusOr<v1::Custom> ResolveInstalledApp(const std::string& apps,
                                               const v1::Custom& asked) {
  constexpr size_t kMaxBytes = 64 << 10;  // It must fit in one argument.
  if (asked.ByteSizeLong() > kMaxBytes) {
    return absl::InvalidArgumentError(
        absl::StrCat("an app's pyproject.toml and run config may have at most ",
                     kMaxBytes, " bytes"));
  }
  PARLEY_ASSIGN_OR_RETURN(
      const std::string answer,
      QueryApp(
          {"resolve", apps, absl::Base64Escape(asked.SerializeAsString())}));
  v1::Custom app;
  if (app.ParseFromString(answer) && !app.name().empty()) return app;
  return absl::InternalError(
      "the coordinator's Python gave no description of the app");
}

absl::StatusOr<std::unique_ptr<AppProcess>> StartInstalledApp(
    const std::string& apps, const std::string& folder) {
  const std::string own = absl::StrCat(folder, "/", kAppFolder);
  PARLEY_RETURN_IF_ERROR(MakeFolders(own));
  return AppProcess::Start({"server", apps, absl::StrCat("../", kRunFile)},
                           own);
}

}  // namespace parley
