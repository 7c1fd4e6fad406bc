#include "tools/cli/local/run_tables.h"

#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/setup/load.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/file_sites.h"
#include "tools/cli/command.h"

namespace parley {
namespace {

// Gives a run without data.train one client for each table: those that follow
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
  PARLEY_ASSIGN_OR_RETURN(files, AbsoluteSiteFiles(files, target, folder));
  PARLEY_ASSIGN_OR_RETURN(const FileSites sites, NameFileSites(files));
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
