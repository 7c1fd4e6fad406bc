#include "server/host/run_names.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <map>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

constexpr char kNamesFolder[] = "/.names";
constexpr char kFirstNumberFile[] = "/.names/first";

absl::StatusOr<int64_t> FirstRunNumber(const std::string& parent) {
  const absl::StatusOr<std::string> text = ReadWhole(parent + kFirstNumberFile);
  if (absl::IsNotFound(text.status())) return 1;
  PARLEY_RETURN_IF_ERROR(text.status());
  if (int32_t first = 0; absl::SimpleAtoi(*text, &first)) return first;
  return absl::DataLossError(parent + kFirstNumberFile +
                             " must hold the lowest number for new runs");
}

// Maps each NAME to the highest N among the `runs` of the form NAME-N.
std::map<std::string, int64_t> HighestNumbers(
    const std::vector<std::string>& runs) {
  std::map<std::string, int64_t> highest;
  for (const std::string& run : runs) {
    const size_t dash = run.rfind('-');
    int32_t number = 0;
    if (dash == std::string::npos ||
        !absl::SimpleAtoi(run.substr(dash + 1), &number)) {
      continue;
    }
    int64_t& entry = highest[run.substr(0, dash)];
    entry = std::max<int64_t>(entry, number);
  }
  return highest;
}

}  // namespace

absl::StatusOr<std::string> MakeNextRunFolder(const std::string& parent,
                                              const std::string& name) {
  PARLEY_RETURN_IF_ERROR(MakeFolders(parent));
  PARLEY_ASSIGN_OR_RETURN(const auto remembered,
                          ListFolderEntries(parent + kNamesFolder));
  PARLEY_ASSIGN_OR_RETURN(const int64_t first, FirstRunNumber(parent));
  for (int64_t n = std::max(first, HighestNumbers(remembered)[name] + 1);;
       ++n) {
    std::string folder = absl::StrCat(parent, "/", name, "-", n);
    // A group keeps the access that it has been given to a coordinator.
    if (mkdir(folder.c_str(), 0750) == 0) {
      PARLEY_RETURN_IF_ERROR(SyncFolder(parent));
      return folder;
    }
    if (errno != EEXIST) return FileError("make", folder);
  }
}

absl::Status RememberRunNames(const std::string& parent,
                              const std::vector<std::string>& runs) {
  const std::string folder = parent + kNamesFolder;
  PARLEY_ASSIGN_OR_RETURN(const auto remembered, ListFolderEntries(folder));
  std::map<std::string, int64_t> before = HighestNumbers(remembered);
  bool changed = false;
  for (const auto& [name, number] : HighestNumbers(runs)) {
    if (number <= before[name]) continue;
    changed = true;
    const std::string stem = absl::StrCat(folder, "/", name, "-");
    const std::string path = absl::StrCat(stem, number);
    if (rename(absl::StrCat(stem, before[name]).c_str(), path.c_str()) == 0) {
      continue;
    }
    PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
    const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) return FileError("write", path);
    close(fd);
  }
  return changed ? SyncFolder(folder) : absl::OkStatus();
}

absl::StatusOr<int64_t> SkipRunNumbers(const std::string& parent,
                                       int64_t count) {
  PARLEY_ASSIGN_OR_RETURN(int64_t first, FirstRunNumber(parent));
  PARLEY_ASSIGN_OR_RETURN(const auto remembered,
                          ListFolderEntries(parent + kNamesFolder));
  for (const auto& [name, number] : HighestNumbers(remembered)) {
    first = std::max(first, number + 1);
  }
  PARLEY_RETURN_IF_ERROR(MakeFolders(parent + kNamesFolder));
  PARLEY_RETURN_IF_ERROR(ReplaceFile(parent + kFirstNumberFile,
                                     absl::StrCat(first + count, "\n")));
  return first + count;
}

}  // namespace parley
