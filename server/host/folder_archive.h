// Describes the files of a folder as a tar archive, in GNU's format.
#ifndef PARLEY_SERVER_HOST_FOLDER_ARCHIVE_H_
#define PARLEY_SERVER_HOST_FOLDER_ARCHIVE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace parley {

inline constexpr uint64_t kTarBlock = 512;

// Returns the relative paths of all regular files and symbolic links, sorted.
absl::StatusOr<std::vector<std::string>> ListFilesBelow(
    const std::string& folder);

// Returns what precedes a file's bytes. Zeros follow those up to a multiple of
// kTarBlock, and two blocks of zeros end the archive. With a `link`, it is a
// symbolic one.
std::string TarHeader(const std::string& name, uint64_t size,
                      const std::string& link = "");

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_FOLDER_ARCHIVE_H_
