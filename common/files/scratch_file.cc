#include "common/files/scratch_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"

namespace parley {

absl::StatusOr<char*> MapScratchFile(const std::string& folder,
                                     uint64_t bytes) {
  int fd = open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
  if (fd < 0) {  // Not every file system has O_TMPFILE.
    std::string name = absl::StrCat(folder, "/staging-XXXXXX");
    fd = mkostemp(name.data(), O_CLOEXEC);
    if (fd >= 0) unlink(name.c_str());
  }
  // Blocks are taken now: a disk that fills up later would raise SIGBUS.
  int error =
      fd < 0 ? errno : posix_fallocate(fd, 0, static_cast<off_t>(bytes));
  void* data = nullptr;
  if (error == 0)
    data = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (data == MAP_FAILED) error = errno;
  if (fd >= 0) close(fd);
  if (error == 0) return static_cast<char*>(data);
  return absl::ErrnoToStatus(
      error, absl::StrCat("cannot buffer ", bytes,
                          " bytes in a temporary file in ", folder));
}

ParameterVector ScratchVector(const std::string& folder, DType dtype,
                              int64_t elements) {
  constexpr uint64_t kLeastBytes = 16 << 20;
  const uint64_t bytes = elements * SizeOf(dtype);
  if (folder.empty() || bytes < kLeastBytes) return {dtype, elements};
  const absl::StatusOr<char*> data = MapScratchFile(folder, bytes);
  if (!data.ok()) {
    LogWarning(data.status().message(), "; using memory instead");
    return {dtype, elements};
  }
  return ParameterVector::Adopt(
      dtype, elements, {*data, [bytes](char* at) { munmap(at, bytes); }});
}

}  // namespace parley
