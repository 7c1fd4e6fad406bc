// Reads a file from beginning to end, plain or packed, or a pipe, all alike.
#ifndef PARLEY_COMMON_DATA_INPUT_INPUT_FILE_H_
#define PARLEY_COMMON_DATA_INPUT_INPUT_FILE_H_

#include <zlib.h>

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/data/input/unpacker.h"

namespace parley {

// Open from Open() to destruction. Thread-compatible.
class InputFile {
 public:
  // A pipe is read once (spooled_pipe.h). NotFound or FailedPrecondition: it
  // cannot be read, or is neither file nor pipe. InvalidArgument: of a kind
  // that is not read here (file_kind.h). Others as DataPath::Find.
  // gzip is unpacked here, zstd, xz and bzip2 by their programs.
  static absl::StatusOr<std::unique_ptr<InputFile>> Open(
      const std::string& path);
  // The two steps of Open. Adopt owns `fd`, even if it fails.
  static absl::StatusOr<int> OpenDescriptor(const std::string& path);
  static absl::StatusOr<std::unique_ptr<InputFile>> Adopt(
      const std::string& path, int fd);
  // Reads these bytes as if they were the file.
  static std::unique_ptr<InputFile> FromMemory(
      const std::string& path, std::shared_ptr<const std::string> bytes);
  ~InputFile();
  InputFile(const InputFile&) = delete;
  InputFile& operator=(const InputFile&) = delete;

  // Reads `n` bytes, fewer only at the end. DataLoss: the gzip data is cut off
  // or damaged, or the disk failed. ResourceExhausted: what the caller has kept
  // of the file has nearly filled the memory.
  absl::StatusOr<int64_t> Read(char* out, int64_t n);

  // InvalidArgument unless the file holds at least `bytes` when unpacked, which
  // is to be asked before so much memory is taken on the word of a header.
  // Costs a pass over the file only where a gzip file claims to have shrunk
  // more than data usually does. Leaves the read position alone.
  absl::Status CheckHolds(uint64_t bytes) const;

  const std::string& path() const { return path_; }
  // Bytes that it holds; 0 where that is not known, as it is packed.
  uint64_t plain_size() const { return compressed_ ? 0 : size_on_disk_; }

 private:
  InputFile(std::string path, gzFile file, int64_t size_on_disk,
            std::unique_ptr<Unpacker> unpacker = nullptr);
  static absl::StatusOr<std::unique_ptr<InputFile>> Unpack(
      const char* program, const std::string& path, int packed,
      int64_t size_on_disk);

  const std::string path_;
  const gzFile file_;
  const uint64_t size_on_disk_;
  const bool compressed_;
  const std::unique_ptr<Unpacker> unpacker_;  // null: none is needed
  int64_t unchecked_ = 0;  // Bytes read since the memory was checked.
  std::shared_ptr<const std::string> bytes_;  // If `file_` is null.
  size_t position_ = 0;
};

// Returns ResourceExhausted with a message that names the file and the memory.
absl::Status TooLargeForMemory(const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_INPUT_FILE_H_
