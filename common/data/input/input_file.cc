#include "common/data/input/input_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "common/base/data_root.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/data/input/file_kind.h"
#include "common/data/input/spooled_pipe.h"

namespace parley {
namespace {

constexpr int64_t kInputBlock = 1 << 20;
// Images and numbers shrink less than this; what claims more is counted.
constexpr uint64_t kUsualRatio = 16;
constexpr char kGzipTruncated[] = "the gzip data is truncated";

std::string FirstBytes(gzFile file) {
  std::string bytes(kFileKindBytes, '\0');
  bytes.resize(std::max(gzread(file, bytes.data(), kFileKindBytes), 0));
  return bytes;
}

// Checks the first bytes that a file has after any decompression.
absl::Status CheckContent(const std::string& path, absl::string_view begin) {
  std::string why = WhyNotRead(begin);
  if (const char* inner = PackedWith(begin)) {
    why = absl::StrCat("cannot read a file that is compressed twice (with ",
                       inner, " inside); decompress it once");
  }
  if (why.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(path, ": ", why));
}

}  // namespace

absl::Status TooLargeForMemory(const std::string& path) {
  return absl::ResourceExhaustedError(
      absl::StrCat(path, ": the data does not fit in the ", UsableMemory(),
                   " bytes of usable memory; use fewer rows or columns, or "
                   "allow the process more memory"));
}

absl::StatusOr<std::unique_ptr<InputFile>> InputFile::Open(
    const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const int fd, OpenDescriptor(path));
  return Adopt(path, fd);
}

absl::StatusOr<int> InputFile::OpenDescriptor(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const DataPath found, DataPath::Find(path));
  const char* const place = found.place().c_str();
  struct stat info;
  int fd;
  if (stat(place, &info) == 0 && S_ISFIFO(info.st_mode)) {
    PARLEY_ASSIGN_OR_RETURN(fd, OpenPipe(found, info));
  } else {
    fd = open(place, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  }
  if (fd < 0) {
    const std::string text =
        absl::StrCat(path, ": ", std::strerror(errno),
                     absl::StartsWith(path, "/dev/fd/")
                         ? "; a shell pipe can be read only once, and only by "
                           "the program that was started with it"
                         : "");
    return errno == ENOENT ? absl::NotFoundError(text)
                           : absl::FailedPreconditionError(text);
  }
  return fd;
}

absl::StatusOr<std::unique_ptr<InputFile>> InputFile::Adopt(
    const std::string& path, int fd) {
  struct stat info;
  if (fstat(fd, &info) != 0 || !S_ISREG(info.st_mode)) {
    close(fd);
    return absl::FailedPreconditionError(
        absl::StrCat(path, ": not a regular file"));
  }
  const gzFile file = gzdopen(fd, "rb");
  if (file == nullptr) {
    close(fd);
    return absl::ResourceExhaustedError(
        absl::StrCat(path, ": not enough memory to open the file"));
  }
  gzbuffer(file, 256 << 10);
  std::unique_ptr<InputFile> input(new InputFile(path, file, info.st_size));
  const std::string begin = FirstBytes(file);
  // zlib 1.3.2 takes a file that ends within gzip's first four bytes as plain.
  if (!input->compressed_ && absl::StartsWith(begin, "\x1f\x8b")) {
    return absl::DataLossError(absl::StrCat(path, ": ", kGzipTruncated));
  }
  if (const char* program = PackedWith(begin); program && !input->compressed_) {
    // The program's output cannot be rewound, so it runs once for a look.
    lseek(fd, 0, SEEK_SET);
    PARLEY_ASSIGN_OR_RETURN(auto look, Unpack(program, path, fd, info.st_size));
    PARLEY_RETURN_IF_ERROR(CheckContent(path, FirstBytes(look->file_)));
    look.reset();
    lseek(fd, 0, SEEK_SET);
    return Unpack(program, path, fd, info.st_size);
  }
  PARLEY_RETURN_IF_ERROR(CheckContent(path, begin));
  gzrewind(file);  // where the first bytes are damaged, Read says so
  return input;
}

absl::StatusOr<std::unique_ptr<InputFile>> InputFile::Unpack(
    const char* program, const std::string& path, int packed,
    int64_t size_on_disk) {
  absl::StatusOr<std::unique_ptr<Unpacker>> unpacker =
      Unpacker::Start(program, packed);
  if (!unpacker.ok()) {
    return absl::Status(unpacker.status().code(),
                        absl::StrCat(path, ": ", unpacker.status().message()));
  }
  const int fd = (*unpacker)->TakeOutput();
  const gzFile file = gzdopen(fd, "rb");
  if (file == nullptr) {
    close(fd);
    return absl::ResourceExhaustedError(
        absl::StrCat(path, ": not enough memory to open the file"));
  }
  gzbuffer(file, 256 << 10);
  return std::unique_ptr<InputFile>(
      new InputFile(path, file, size_on_disk, *std::move(unpacker)));
}

InputFile::InputFile(std::string path, gzFile file, int64_t size_on_disk,
                     std::unique_ptr<Unpacker> unpacker)
    : path_(std::move(path)),
      file_(file),
      size_on_disk_(size_on_disk),
      compressed_(unpacker != nullptr ||
                  (file != nullptr && gzdirect(file) == 0)),
      unpacker_(std::move(unpacker)) {}

std::unique_ptr<InputFile> InputFile::FromMemory(
    const std::string& path, std::shared_ptr<const std::string> bytes) {
  std::unique_ptr<InputFile> input(
      new InputFile(path, nullptr, std::ssize(*bytes)));
  input->bytes_ = std::move(bytes);
  return input;
}

InputFile::~InputFile() { gzclose_r(file_); }

absl::StatusOr<int64_t> InputFile::Read(char* out, int64_t n) {
  // In a container no allocation fails: the process would be killed instead.
  constexpr int64_t kCheckEvery = 4 << 20;
  if (unchecked_ >= kCheckEvery) {
    static const int64_t reserve =
        std::min(8 * kCheckEvery, UsableMemory() / 16);
    if (MemoryLeft() < reserve) return TooLargeForMemory(path_);
    unchecked_ = 0;
  }
  unchecked_ += n;
  if (bytes_ != nullptr) {
    const size_t copied = bytes_->copy(out, n, position_);
    position_ += copied;
    return copied;
  }
  int64_t done = 0;
  while (done < n) {
    const int got =
        gzread(file_, out + done,
               static_cast<unsigned>(std::min(n - done, kInputBlock)));
    // Since zlib 1.3.2, the next gzread forgets that the data was truncated.
    int code;
    const char* text = gzerror(file_, &code);
    if (got > 0 && code != Z_BUF_ERROR) {
      done += got;
      continue;
    }
    if (code == Z_OK && got == 0) {
      const absl::Status end =
          unpacker_ ? unpacker_->Finish() : absl::OkStatus();
      if (end.ok()) break;
      return absl::DataLossError(absl::StrCat(path_, ": ", end.message()));
    }
    if (code == Z_BUF_ERROR) text = kGzipTruncated;
    if (code == Z_ERRNO) text = std::strerror(errno);
    return absl::DataLossError(absl::StrCat(path_, ": ", text));
  }
  return done;
}

absl::Status InputFile::CheckHolds(uint64_t bytes) const {
  if (compressed_ && bytes <= size_on_disk_ * kUsualRatio) {
    return absl::OkStatus();
  }
  uint64_t held = size_on_disk_;
  if (compressed_) {
    PARLEY_ASSIGN_OR_RETURN(auto again, Open(path_));
    std::vector<char> block(kInputBlock);
    held = 0;
    while (held < bytes) {
      PARLEY_ASSIGN_OR_RETURN(const int64_t got,
                              again->Read(block.data(), kInputBlock));
      if (got == 0) break;
      held += got;
    }
  }
  if (held < bytes) {
    return absl::InvalidArgumentError(
        absl::StrCat(path_, ": the file is truncated: its header declares ",
                     bytes, " bytes, but the file has only ", held));
  }
  return absl::OkStatus();
}

}  // namespace parley
