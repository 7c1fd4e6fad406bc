#include "tools/shared/consortium_folder.h"

#include <fcntl.h>
#include <google/protobuf/text_format.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <set>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "common/base/child_process.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/files/file_io.h"
#include "tools/shared/fellow.h"

namespace parley {
namespace {

// Returns the program's path.
absl::StatusOr<std::string> PrepareProgram(const char* program,
                                           const std::string& folder) {
  std::fflush(stdout);
  if (chdir(folder.c_str()) != 0) return FileError("enter", folder);
  return Fellow(program);
}

}  // namespace

bool IsPresent(const std::string& path) {
  std::error_code error;
  return std::filesystem::exists(path, error);
}

std::string FullPath(const std::string& path) {
  std::error_code error;
  const std::filesystem::path full =
      std::filesystem::absolute(path, error).lexically_normal();
  return full.has_filename() ? full : full.parent_path();
}

std::string PersonalFolder() {
  for (const auto& [variable, rest] :
       {std::pair("PARLEY_HOME", ""), std::pair("XDG_CONFIG_HOME", "/parley"),
        std::pair("HOME", "/.config/parley")}) {
    const char* const value = std::getenv(variable);
    if (value != nullptr && *value != '\0') return absl::StrCat(value, rest);
  }
  return "";
}

std::string AuthorityIn(const std::string& folder) {
  return IsPresent(folder + kServeSettings) ? folder + kServeAuthority : folder;
}

absl::StatusOr<v1::ServeSettings> ReadServeSettings(const std::string& folder) {
  v1::ServeSettings settings;
  const absl::Status read =
      ReadFolderSettings(folder + kServeSettings, settings);
  if (absl::IsNotFound(read)) {
    return absl::NotFoundError(
        FullPath(folder) +
        " is not the folder of `parley serve`; name that folder");
  }
  PARLEY_RETURN_IF_ERROR(read);
  return settings;
}

std::string SiteFileOf(const std::string& folder,
                       const v1::JoinSettings& settings) {
  return settings.site().empty() ? folder + kDefaultSiteFile : settings.site();
}

bool HasRunningProcess(const std::string& folder) {
  const int fd = open((folder + kProcessLock).c_str(), O_RDWR | O_NOFOLLOW);
  if (fd < 0) return false;
  const bool is_locked =
      lockf(fd, F_TEST, 0) != 0 && (errno == EAGAIN || errno == EACCES);
  close(fd);
  return is_locked;
}

absl::Status ReadFolderSettings(const std::string& path,
                                google::protobuf::Message& settings) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_RETURN_IF_ERROR(CheckConfigText(text, path));
  const ConfigText parsed = ConfigText::Parse(text, settings);
  settings.CopyFrom(parsed.message());
  return ConfigErrors(path, parsed).ToStatus();
}

absl::Status WriteFolderSettings(const std::string& path,
                                 const google::protobuf::Message& settings) {
  std::string text;
  PARLEY_CHECK(google::protobuf::TextFormat::PrintToString(settings, &text));
  // A restart needs no free disk space.
  if (ReadWhole(path).value_or("\n") == text) return absl::OkStatus();
  return ReplaceFile(path, text);
}

std::optional<std::vector<std::string>> TakePassedFlags(
    int& argc, const char* const* argv) {
  const auto* const end = argv + argc;
  const auto* const dashes = std::find(argv, end, std::string("--"));
  if (dashes == end) return std::nullopt;
  argc = static_cast<int>(dashes - argv);
  return std::vector<std::string>(dashes + 1, end);
}

void ReplaceSavedFlags(const std::vector<std::string>& passed,
                       google::protobuf::RepeatedPtrField<std::string>& saved) {
  const ProgramFlags earlier(saved);
  saved.Assign(passed.begin(), passed.end());
  const ProgramFlags now(saved);
  std::string omitted;
  std::set<std::string> seen;
  for (const std::string& word : earlier.words()) {
    const std::string flag = word.substr(0, word.find('='));
    if (!flag.starts_with("--") || !seen.insert(flag).second) continue;
    if (!now.Has(flag)) {
      absl::StrAppend(&omitted, " ", flag);
      continue;
    }
    // A single value that has changed was replaced on purpose.
    const std::vector<std::string> had = earlier.ValuesOf(flag);
    if (had.size() < 2) continue;
    const std::vector<std::string> kept = now.ValuesOf(flag);
    for (const std::string& value : had) {
      if (std::ranges::count(kept, value) == 0)
        absl::StrAppend(&omitted, " ", flag, "=", value);
    }
  }
  if (!omitted.empty()) {
    LogWarning("the flags after -- replace all saved ones, and omit", omitted);
  }
}

bool ProgramFlags::Has(const std::string& flag) const {
  return std::ranges::any_of(words_, [&flag](const std::string& word) {
    return word == flag || word.starts_with(flag + "=");
  });
}

std::vector<std::string> ProgramFlags::ValuesOf(const std::string& flag) const {
  std::vector<std::string> values;
  for (size_t i = 0; i < words_.size(); ++i) {
    if (words_[i].starts_with(flag + "=")) {
      values.push_back(words_[i].substr(flag.size() + 1));
    } else if (words_[i] == flag && i + 1 < words_.size()) {
      values.push_back(words_[i + 1]);
    }
  }
  return values;
}

void ProgramFlags::AddDefault(const std::string& flag,
                              const std::string& value) {
  if (!Has(flag)) words_.insert(words_.begin(), flag + "=" + value);
}

absl::Status ProgramFlags::Exec(const char* program,
                                const std::string& folder) const {
  PARLEY_ASSIGN_OR_RETURN(const std::string path,
                          PrepareProgram(program, folder));
  std::vector<const char*> argv = {path.c_str()};
  for (const std::string& word : words_) argv.push_back(word.c_str());
  argv.push_back(nullptr);
  execv(argv[0], const_cast<char* const*>(argv.data()));
  return FileError("start", path);
}

bool ProgramFlags::Run(const char* program, const std::string& folder) const {
  const absl::StatusOr<std::string> path = PrepareProgram(program, folder);
  if (!path.ok()) {
    std::fprintf(stderr, "%s\n", std::string(path.status().message()).c_str());
    return false;
  }
  std::vector<std::string> words = words_;
  words.insert(words.begin(), *path);
  const auto [child, error] = StartChild(words, {});
  int status = 0;
  return error == 0 && waitpid(child, &status, 0) == child && status == 0;
}

}  // namespace parley
