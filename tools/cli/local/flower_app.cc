#include "tools/cli/local/flower_app.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/bridge/app_process.h"
#include "tools/shared/fellow.h"

namespace parley {
namespace {

bool FileContains(const std::filesystem::path& path, absl::string_view text) {
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    if (absl::StrContains(line, text)) return true;
  }
  return false;
}

// Refuses a script that starts Flower itself, or a folder that has one within
// `depth` levels.
absl::Status CheckIsNoFlowerScript(const std::filesystem::path& path,
                                   int depth) {
  std::error_code error;
  for (std::filesystem::directory_iterator entry(path, error), end;
       depth > 0 && entry != end; entry.increment(error)) {
    PARLEY_RETURN_IF_ERROR(CheckIsNoFlowerScript(entry->path(), depth - 1));
  }
  if (path.extension() != ".py" && path.extension() != ".ipynb") {
    return absl::OkStatus();
  }
  for (const char* const call :
       {"start_simulation", "run_simulation", "start_server", "start_client",
        "start_numpy_client"}) {
    if (!FileContains(path, call) || !FileContains(path, "flwr")) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        path.string(), " starts Flower with ", call,
        ", but `parley run` needs the folder of a Flower app. Pass the "
        "strategy to a ServerApp(server_fn=...) and the client to a "
        "ClientApp(client_fn=...), and name both in a pyproject.toml, as "
        "docs/flower.md shows"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status MaybeRunFlowerApp(int argc, const char* const* argv) {
  std::error_code error;
  if (argc < 2 || *argv[1] == '\0') return absl::OkStatus();
  const std::string project = absl::StrCat(argv[1], "/pyproject.toml");
  if (!FileContains(project, "serverapp")) {
    PARLEY_RETURN_IF_ERROR(CheckIsNoFlowerScript(argv[1], /*depth=*/2));
  }
  if (!std::filesystem::exists(project, error)) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string server, Fellow("parley-server"));
  setenv("PARLEY_BIN", std::filesystem::path(server).parent_path().c_str(),
         /*replace=*/0);
  setenv("PARLEY_CORES", absl::StrCat(UsableCores()).c_str(), /*replace=*/1);
  const std::vector<std::string> command =
      AppCommand("command", std::vector<std::string>(argv + 1, argv + argc));
  std::vector<const char*> words;
  words.reserve(command.size() + 1);
  for (const std::string& word : command) words.push_back(word.c_str());
  words.push_back(nullptr);
  execvp(words[0], const_cast<char* const*>(words.data()));
  return absl::ErrnoToStatus(
      errno, absl::StrCat("a Flower app needs Python; cannot run ", words[0]));
}

}  // namespace parley
