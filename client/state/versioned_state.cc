#include "client/state/versioned_state.h"

#include <filesystem>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

// The format's name and the checksum, which precede the numbers in a file.
std::string StateHeader(const ParameterVector& values) {
  const uint64_t checksum = values.Hash();
  return absl::StrCat(
      "PRLYSTA1", absl::string_view(reinterpret_cast<const char*>(&checksum),
                                    sizeof(checksum)));
}
constexpr uint64_t kStateHeaderBytes = 16;

}  // namespace

std::string VersionedState::Path(const std::string& name, int64_t round) const {
  return absl::StrCat(folder_, "/", name, "-", round);
}

absl::Status VersionedState::Read(const std::string& name, int64_t round,
                                  ParameterVector& values) const {
  if (folder_.empty()) {
    const auto it = memory_.find({name, round});
    if (it == memory_.end()) {
      return absl::NotFoundError(
          "it was kept only in memory; use --state to keep it across restarts");
    }
    values = it->second.Clone();
    return absl::OkStatus();
  }
  const std::string path = Path(name, round);
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  if (file->size() == kStateHeaderBytes + values.bytes()) {
    PARLEY_ASSIGN_OR_RETURN(const std::string header,
                            file->Read(0, kStateHeaderBytes));
    PARLEY_RETURN_IF_ERROR(
        file->Read(kStateHeaderBytes, values.data(), values.bytes()));
    if (header == StateHeader(values)) return absl::OkStatus();
  }
  return absl::DataLossError(absl::StrCat(path, " is damaged"));
}

absl::Status VersionedState::Write(const std::string& name, int64_t round,
                                   ParameterVector values,
                                   absl::FunctionRef<bool()> wait) {
  kept_.reset();
  if (folder_.empty()) {
    memory_.insert_or_assign({name, round}, std::move(values));
    return absl::OkStatus();
  }
  const auto write = [&]() -> absl::Status {
    PARLEY_RETURN_IF_ERROR(MakeFolders(folder_));
    PARLEY_ASSIGN_OR_RETURN(const auto file,
                            FileReplacer::Create(Path(name, round)));
    PARLEY_RETURN_IF_ERROR(file->Write(StateHeader(values)));
    PARLEY_RETURN_IF_ERROR(
        file->Write({values.data(), static_cast<size_t>(values.bytes())}));
    return file->Commit();
  };
  return WriteWhenThereIsRoom(write, wait);
}

void VersionedState::KeepOnly(const std::set<int64_t>& rounds) {
  if (kept_ == rounds) return;
  kept_ = rounds;
  std::erase_if(memory_, [&rounds](const auto& version) {
    return !rounds.contains(version.first.second);
  });
  if (folder_.empty()) return;
  std::error_code error;  // A version that stays behind only takes up space.
  for (std::filesystem::directory_iterator it(folder_, error), end;
       !error && it != end; it.increment(error)) {
    const std::string file = it->path().filename().string();
    int64_t round = 0;
    if (absl::SimpleAtoi(file.substr(file.rfind('-') + 1), &round) &&
        !rounds.contains(round)) {
      std::filesystem::remove(it->path(), error);
    }
  }
}

}  // namespace parley
