#include "tools/cli/local/flower_app.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "tools/cli/local/fellow.h"

namespace parley {
namespace {

// Files in the current folder must not shadow installed packages.
constexpr char kStartFlowerApp[] = R"(
import sys
sys.path[:] = [path for path in sys.path if path]
try:
    from parley._flower.command import main
except ImportError as error:
    sys.exit(f"parley: a Flower app needs the Python packages parley-fl and flwr in "
             f"{sys.executable}, or in the Python that PARLEY_APP_PYTHON names: {error}")
sys.exit(main(sys.argv[1:]))
)";

}  // namespace

absl::Status MaybeRunFlowerApp(int argc, const char* const* argv) {
  std::error_code error;
  if (argc < 2 || *argv[1] == '\0' ||
      !std::filesystem::exists(absl::StrCat(argv[1], "/pyproject.toml"),
                               error)) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string server, Fellow("parley-server"));
  setenv("PARLEY_BIN", std::filesystem::path(server).parent_path().c_str(),
         /*replace=*/0);
  const char* const chosen = std::getenv("PARLEY_APP_PYTHON");
  std::vector<const char*> words = {chosen != nullptr ? chosen : "python3",
                                    "-c", kStartFlowerApp};
  words.insert(words.end(), argv + 1, argv + argc);
  words.push_back(nullptr);
  execvp(words[0], const_cast<char* const*>(words.data()));
  return absl::ErrnoToStatus(
      errno, absl::StrCat("a Flower app needs Python; cannot run ", words[0]));
}

}  // namespace parley
