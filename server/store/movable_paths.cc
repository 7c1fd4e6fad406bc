#include "server/store/movable_paths.h"

#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "common/config/run_text.h"
#include "common/setup/load.h"

namespace parley {
namespace {

std::filesystem::path WholePath(const std::string& folder) {
  std::error_code ignored;
  return (std::filesystem::absolute(folder, ignored) / "")
      .lexically_normal()
      .parent_path();
}

// Returns an empty path if the run is in no queue.
std::filesystem::path CoordinatorFolder(const std::string& folder) {
  std::error_code ignored;
  const std::filesystem::path queue = WholePath(folder).parent_path();
  if (!std::filesystem::is_regular_file(queue / "queue", ignored)) return {};
  return std::filesystem::exists(queue.parent_path() / "serve.textproto",
                                 ignored)
             ? queue.parent_path()
             : queue;
}

// Returns the part of `path` after `root`, or an empty string if it is outside.
std::string PathWithin(const std::filesystem::path& root,
                       const std::string& path) {
  if (root.empty()) return "";
  std::error_code ignored;
  const auto normal = std::filesystem::path(path).lexically_normal();
  // Either path may lead through a symbolic link.
  for (auto above = normal; above.is_absolute() && above.has_relative_path();) {
    above = above.parent_path();
    if (std::filesystem::equivalent(above, root, ignored))
      return normal.string().substr((above / "").string().size());
  }
  return "";
}

}  // namespace

v1::RunConfig WithMovablePaths(v1::RunConfig config,
                               const std::string& folder) {
  const std::filesystem::path root = CoordinatorFolder(folder);
  ChangePaths(&config, [&](const std::string& path) {
    const std::string inner = PathWithin(root, path);
    return inner.empty()
               ? path
               : (root / inner).lexically_relative(WholePath(folder)).string();
  });
  return config;
}

std::string PrintStoredRun(v1::RunConfig config, const std::string& folder) {
  if (CoordinatorFolder(folder).empty()) return PrintRun(config);
  v1::RunConfig last;
  last.set_name(config.name());
  config.clear_name();
  return PrintRun(WithMovablePaths(std::move(config), folder)) + PrintRun(last);
}

v1::RunConfig AfterMove(v1::RunConfig earlier, v1::RunConfig present,
                        const std::string& folder) {
  const std::filesystem::path root = CoordinatorFolder(folder);
  std::vector<std::string> paths;
  ChangePaths(&present, [&paths](const std::string& path) {
    return paths.emplace_back(path);
  });
  size_t next = 0;
  ChangePaths(&earlier, [&](const std::string& path) {
    const std::string now = next < paths.size() ? paths[next++] : "";
    const std::string inner = PathWithin(root, now);
    return !inner.empty() && std::filesystem::path(path)
                                 .lexically_normal()
                                 .string()
                                 .ends_with("/" + inner)
               ? now
               : path;
  });
  return earlier;
}

}  // namespace parley
