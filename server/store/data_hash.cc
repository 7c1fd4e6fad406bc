#include "server/store/data_hash.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/first_rows.h"
#include "common/files/file_io.h"
#include "common/setup/load.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

constexpr char kDataHashFile[] = "/data-hash";

// Returns the files that must not change while the run lasts.
std::vector<std::string> FixedFiles(const v1::RunConfig& config) {
  std::vector<std::string> files;
  const v1::Data& data = config.data();
  const bool by_position = data.held_out() > 0 && !data.held_out_by_content();
  if (!by_position && !RestsOnFirstRows(config)) return files;
  v1::Source source = data.train();
  ChangePaths(&source, [&files](const std::string& path) {
    std::error_code error;
    if (std::filesystem::is_regular_file(path, error)) files.push_back(path);
    return path;
  });
  return files;
}

absl::StatusOr<std::string> HashOfFiles(const std::vector<std::string>& files) {
  constexpr uint64_t kPiece = 1 << 20;
  ChecksumStream hash;
  for (const std::string& path : files) {
    PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::OpenData(path));
    for (uint64_t at = 0; at < file->size(); at += kPiece) {
      PARLEY_ASSIGN_OR_RETURN(
          const std::string piece,
          file->Read(at, std::min<uint64_t>(kPiece, file->size() - at)));
      hash.Add(piece);
    }
  }
  return absl::StrCat(absl::Hex(hash.Value(), absl::kZeroPad16), "\n");
}

}  // namespace

absl::Status RecordDataHash(const v1::RunConfig& config,
                            const std::string& folder) {
  const std::vector<std::string> files = FixedFiles(config);
  if (files.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string hash, HashOfFiles(files));
  return ReplaceFile(folder + kDataHashFile, hash);
}

absl::Status CheckDataHash(const v1::RunConfig& config,
                           const std::string& folder) {
  const std::vector<std::string> files = FixedFiles(config);
  const absl::StatusOr<std::string> recorded =
      ReadWhole(folder + kDataHashFile);
  if (files.empty() || absl::IsNotFound(recorded.status()))
    return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(recorded.status());
  PARLEY_ASSIGN_OR_RETURN(const std::string hash, HashOfFiles(files));
  if (hash == *recorded) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "cannot resume the run, because its training data has changed (",
      absl::StrJoin(files, ", "),
      "), and its held-out rows, preparation or best round rest on the earlier "
      "data; restore that, or start a new run"));
}

}  // namespace parley
