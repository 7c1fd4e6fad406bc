#include "common/files/private_file.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/files/file_io.h"

namespace parley {

absl::Status ReplacePrivateFile(const std::string& path,
                                absl::string_view text) {
  // The one that ReplaceFile writes and renames keeps the mode that it has.
  const std::string part = path + ".part";
  unlink(part.c_str());  // left by a program that was killed
  const int fd =
      open(part.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return FileError("write", path);
  close(fd);
  return ReplaceFile(path, text);
}

}  // namespace parley
