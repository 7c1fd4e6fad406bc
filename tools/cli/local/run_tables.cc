#include "tools/cli/local/run_tables.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/setup/load.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/file_sites.h"
#include "modules/tables/sources/table_file.h"
#include "tools/cli/command.h"

namespace parley {
namespace {

using Source = std::pair<std::string, std::filesystem::path>;

// Returns the kind and the path of a site's data if that is no table.
std::optional<Source> OtherData(absl::string_view file,
                                const std::filesystem::path& folder) {
  for (const char* const kind : {"images:", "arrays:", "libsvm:"}) {
    if (absl::ConsumePrefix(&file, kind))
      return {{kind, folder / std::string(file)}};
  }
  const std::filesystem::path path = folder / std::string(file);
  std::error_code ignored;
  if (path.extension() == ".npz") return {{"arrays:", path}};
  if (std::filesystem::is_directory(path, ignored) && !IsStoredTable(path)) {
    return {{"images:", path}};
  }
  return std::nullopt;
}

// Makes `files` absolute, and returns each site's data by its name.
absl::StatusOr<FileSites> NameSites(std::vector<std::string>& files,
                                    const std::string& target,
                                    const std::string& folder) {
  const auto is_table = [&](const std::string& file) {
    return !OtherData(file, folder);
  };
  if (std::ranges::all_of(files, is_table)) {
    PARLEY_ASSIGN_OR_RETURN(files, AbsoluteSiteFiles(files, target, folder));
    return NameFileSites(files);
  }
  if (!target.empty() || std::ranges::any_of(files, is_table)) {
    return absl::InvalidArgumentError(
        "pictures, arrays and LIBSVM files cannot be combined with tables or "
        "--target");
  }
  FileSites sites;
  std::set<std::filesystem::path> paths;
  for (std::string& file : files) {
    const auto [kind, given] = OtherData(file, folder).value_or(Source());
    std::error_code error;
    const std::filesystem::path path = std::filesystem::canonical(given, error);
    if (error) return absl::ErrnoToStatus(error.value(), "cannot find " + file);
    if (!paths.insert(path).second) {
      return absl::InvalidArgumentError(file + " is named twice");
    }
    std::string name = AsClientName(path.stem().string());
    while (sites.contains(name)) absl::StrAppend(&name, "-", sites.size() + 1);
    file = kind + path.string();
    sites[name] = file;
  }
  return sites;
}

// Gives a run without data.train one client for each file: those that follow
// the run file on the command line, or else its site_files.
absl::Status TakeSiteFiles(const std::string& target,
                           LocalRun::Options* options) {
  PARLEY_ASSIGN_OR_RETURN(const WrittenRun run,
                          ReadWrittenRun(options->run_file, options->sets));
  if (run.written.data().has_train() || run.written.has_loop()) {
    if (target.empty()) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "--target is for tables, but the run file has its own data");
  }
  std::vector<std::string> files = std::exchange(options->client, {});
  std::string folder;
  if (files.empty()) {
    files.assign(run.written.site_files().begin(),
                 run.written.site_files().end());
    folder = std::filesystem::path(options->run_file).parent_path();
  }
  if (files.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const FileSites sites,
                          NameSites(files, target, folder));
  options->sites.assign(sites.begin(), sites.end());
  // The stored run file then has all that --resume needs.
  const auto quote = [](std::string* out, const std::string& file) {
    absl::StrAppend(out, "\"", absl::CEscape(file), "\"");
  };
  options->sets.push_back(
      absl::StrCat("site_files=[", absl::StrJoin(files, ",", quote), "]"));
  options->sets.push_back(absl::StrCat("cohort.min=", sites.size()));
  // A run that takes its columns from an earlier model has no survey, which
  // would show that all sites have the same outcome.
  const v1::Data& data = run.written.data();
  if ((run.written.start().has_run() || run.written.start().has_file()) &&
      !target.empty() && data.outcome().empty() && data.formula().empty()) {
    options->sets.push_back(
        absl::StrCat("data.outcome=\"", absl::CEscape(target), "\""));
  }
  return absl::OkStatus();
}

}  // namespace

int RunWithTablesCommand(int argc, const char* const* argv) {
  return AsksForChoice(argc, argv) ? ChooseCommand("parley run", argc, argv)
                                   : RunCommand(argc, argv, TakeSiteFiles);
}

}  // namespace parley
