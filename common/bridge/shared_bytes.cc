#include "common/bridge/shared_bytes.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {

absl::StatusOr<ParameterVector> ShareBytes(absl::string_view bytes) {
  ParameterVector block(DType::kFloat32, 0);
  PARLEY_RETURN_IF_ERROR(block.Share());
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t written =
        pwrite(block.descriptor(), bytes.data() + done, bytes.size() - done,
               static_cast<off_t>(done));
    if (written < 0) return absl::ErrnoToStatus(errno, "cannot share memory");
    done += written;
  }
  return block;
}

absl::StatusOr<std::string> ReadSharedBytes(const ParameterVector& block,
                                            uint64_t offset, uint64_t size) {
  constexpr char kFailed[] = "cannot read the shared memory";
  struct stat file = {};
  if (fstat(block.descriptor(), &file) != 0) {
    return absl::ErrnoToStatus(errno, kFailed);
  }
  const auto end = static_cast<uint64_t>(file.st_size);
  if (offset > end || size > end - offset) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the script announced ", size, " bytes that it did not write"));
  }
  std::string bytes(size, '\0');
  for (size_t done = 0; done < size;) {
    const ssize_t got = pread(block.descriptor(), bytes.data() + done,
                              size - done, static_cast<off_t>(offset + done));
    if (got <= 0) return absl::ErrnoToStatus(got < 0 ? errno : EIO, kFailed);
    done += got;
  }
  return bytes;
}

}  // namespace parley
