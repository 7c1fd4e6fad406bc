#include "client/session/personal_model_file.h"

#include <optional>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/setup/model_notes.h"

namespace parley {
namespace {

constexpr char kKeptEnding[] = ".best";

std::string KeptPath(const std::string& path) { return path + kKeptEnding; }

// Returns nothing if the site has not saved such a model.
std::optional<int64_t> RoundOf(const std::string& path) {
  FileNotes notes = ReadFileNotes(path).value_or(FileNotes());
  int64_t round = 0;
  if (!absl::SimpleAtoi(notes[kRoundNote], &round)) return std::nullopt;
  return round;
}

}  // namespace

std::string FindUnsettledPersonalModel(const std::string& state_folder,
                                       const std::string& run) {
  for (const std::string& name :
       ListFolderEntries(state_folder).value_or(std::vector<std::string>())) {
    absl::string_view model = name;
    if (!absl::ConsumeSuffix(&model, kKeptEnding)) continue;
    std::string path = absl::StrCat(state_folder, "/", model);
    if (ReadFileNotes(path).value_or(FileNotes())[kPersonalRunNote] == run)
      return path;
  }
  return "";
}

absl::Status KeepBestPersonalModel(const std::string& path,
                                   int64_t best_round) {
  const std::optional<int64_t> latest = RoundOf(path);
  if (!latest || *latest > best_round) return absl::OkStatus();
  return ReplaceWithCopy(KeptPath(path), path);
}

absl::Status RestoreBestPersonalModel(const std::string& path,
                                      int64_t best_round) {
  // A client that was killed while it saved has left half a model, which no
  // later round replaces now.
  RemoveFile(path + ".part").IgnoreError();
  RemoveFile(KeptPath(path) + ".part").IgnoreError();
  const std::optional<int64_t> latest = RoundOf(path);
  const std::optional<int64_t> kept = RoundOf(KeptPath(path));
  if (!latest || *latest <= best_round)
    return kept ? RemoveFile(KeptPath(path)) : absl::OkStatus();
  if (!kept || *kept > best_round) {
    return absl::NotFoundError(
        absl::StrCat("this site has no model from that time, so ", path,
                     " is from round ", *latest));
  }
  return RenameFile(KeptPath(path), path);
}

}  // namespace parley
