#include "common/files/file_hash.h"

#include <xxhash.h>

#include <cerrno>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<std::ifstream> OpenModelFile(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const DataPath found, DataPath::Find(path));
  std::ifstream file(found.place(), std::ios::binary);
  // A folder opens, too, but cannot be read.
  if (!file || file.peek() == std::ifstream::traits_type::eof()) {
    const int error = file ? 0 : errno;
    return absl::ErrnoToStatus(error == 0 ? EINVAL : error,
                               absl::StrCat("cannot read ", path));
  }
  return file;
}

absl::StatusOr<std::string> HashFile(const std::string& path, int64_t* bytes) {
  PARLEY_ASSIGN_OR_RETURN(std::ifstream file, OpenModelFile(path));
  const std::unique_ptr<XXH3_state_t, decltype(&XXH3_freeState)> state(
      XXH3_createState(), &XXH3_freeState);
  XXH3_128bits_reset(state.get());
  std::vector<char> piece(1 << 20);
  *bytes = 0;
  while (file) {
    file.read(piece.data(), static_cast<std::streamsize>(piece.size()));
    XXH3_128bits_update(state.get(), piece.data(), file.gcount());
    *bytes += file.gcount();
  }
  const XXH128_hash_t hash = XXH3_128bits_digest(state.get());
  return absl::StrCat(absl::Hex(hash.high64, absl::kZeroPad16),
                      absl::Hex(hash.low64, absl::kZeroPad16));
}

}  // namespace parley
