#include "client/session/site_results.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <sstream>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/session/hooks.h"
#include "common/base/json.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/question_text.h"
#include "common/files/file_io.h"
#include "common/report/html_report.h"
#include "common/report/site_report.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

// Returns the files' contents by their endings.
absl::StatusOr<std::map<std::string, std::string>> ResultFiles(
    const Json& data) {
  std::map<std::string, std::string> files;
  const std::string& page = files[".report.html"] =
      ReportOfJson(ReportForSites(data).ToString());
  PARLEY_RETURN_IF_ERROR(HooksOf<SessionHooks>().add_result_files(page, files));
  return files;
}

bool IsOfStoppedRun(const Json& data) {
  const Json* const runs = data.Find("runs");
  return runs != nullptr &&
         std::ranges::any_of(runs->items(), [](const Json& run) {
           return run.TextOf("state") == "stopped";
         });
}

}  // namespace

std::string ResultsFolder(const std::string& state_folder) {
  return state_folder + "/results";
}

std::string ResultsStem(const std::string& state_folder, std::string run) {
  for (char& c : run) {
    if (!absl::ascii_isalnum(c) && c != '-' && c != '.') c = '_';
  }
  return ResultsFolder(state_folder) + "/" + run;
}

absl::Status KeepEarlierResult(const std::string& path,
                               std::istream&& contents) {
  using Bytes = std::istreambuf_iterator<char>;
  std::ifstream earlier(path, std::ios::binary);
  if (!earlier ||
      std::equal(Bytes(earlier), Bytes(), Bytes(contents), Bytes())) {
    return absl::OkStatus();
  }
  const std::filesystem::path file = path;
  for (int n = 1;; ++n) {
    const auto folder = file.parent_path() / "replaced" / std::to_string(n);
    if (std::error_code ignored;
        std::filesystem::exists(folder / file.filename(), ignored)) {
      continue;
    }
    PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
    return RenameFile(path, folder / file.filename());
  }
}

absl::Status SaveResults(const std::string& state_folder,
                         const v1::RunConfig& config, absl::string_view json) {
  PARLEY_ASSIGN_OR_RETURN(const Json data, Json::Parse(json));
  PARLEY_ASSIGN_OR_RETURN(const auto files, ResultFiles(data));
  PARLEY_RETURN_IF_ERROR(MakeFolders(ResultsFolder(state_folder)));
  const std::string stem = ResultsStem(state_folder, config.name());
  Json names = Json::Array();
  for (const auto& [ending, title] : HooksOf<SessionHooks>().result_kinds) {
    const std::filesystem::path path = stem + ending;
    const std::string text = files.contains(ending) ? files.at(ending) : "";
    PARLEY_RETURN_IF_ERROR(KeepEarlierResult(path, std::istringstream(text)));
    if (text.empty()) continue;
    PARLEY_RETURN_IF_ERROR(ReplaceFile(path, text));
    names.Add(path.filename().string());
  }
  Json index = Json::Object();
  index.Set("run", Printable(config.name()))
      .Set("study", Printable(config.study().name()))
      .Set("question", Printable(QuestionOf(config), 2000))
      .Set("filter", Printable(config.data().where(), 2000))
      .Set("files", std::move(names));
  if (IsOfStoppedRun(data)) index.Set("stop", MarkOfResults(json));
  return ReplaceFile(stem + kResultIndexEnding, index.ToString() + "\n");
}

std::string MarkOfResults(absl::string_view json) {
  return absl::StrCat(absl::Hex(Checksum(json)));
}

std::string MarkOfSavedStop(const std::string& state_folder,
                            const std::string& run) {
  const auto text =
      ReadWhole(ResultsStem(state_folder, run) + kResultIndexEnding);
  if (!text.ok()) return "";
  const auto index = Json::Parse(absl::StripTrailingAsciiWhitespace(*text));
  return index.ok() ? index->TextOf("stop") : "";
}

}  // namespace parley
