// Reads the files of a run for remote users.
#ifndef PARLEY_SERVER_HOST_RUN_FILE_READER_H_
#define PARLEY_SERVER_HOST_RUN_FILE_READER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/files/file_io.h"
#include "parley/v1/admin.pb.h"
#include "server/store/checkpoint.h"

namespace parley {

// Reads a file as it was when opened; of an append-only file, only the complete
// lines. Its calls block on the disk. Thread-compatible.
class RunFileReader {
 public:
  static constexpr uint64_t kPiece = 256 << 10;  // bytes

  // Opens a file of the run in `folder` at `offset`, without following symbolic
  // links. The model comes from a checkpoint if that is newer than
  // model.safetensors. Returns NotFound if the run or file does not exist,
  // OutOfRange if the file is shorter than `offset`, and InvalidArgument for an
  // unknown file or an offset in one that is not append-only. A `site` gets no
  // other site's figures in RUN_FILE_SITE_RESULTS.
  static absl::StatusOr<std::unique_ptr<RunFileReader>> Open(
      const std::string& folder, v1::RunFile file, uint64_t offset,
      const std::string& site = "");

  // Returns up to kPiece bytes, or an empty string at the end.
  absl::StatusOr<std::string> Next();

 private:
  RunFileReader() = default;
  absl::Status OpenPlain(const std::string& path, bool grows, uint64_t offset);
  absl::Status OpenCheckpoint(const std::string& path);
  absl::Status OpenModel(const std::string& folder);
  absl::Status OpenArchive(const std::string& folder);
  absl::Status OpenNextMember();

  std::string head_;                   // Precedes the file's bytes.
  size_t head_sent_ = 0;               // Bytes of head_.
  std::unique_ptr<FileReader> plain_;  // Either this or checkpoint_ is set.
  std::unique_ptr<CheckpointReader> checkpoint_;
  uint64_t at_ = 0, end_ = 0;  // Offsets in the file.
  // Until the end of an archive, its folder and the remaining files, last
  // first.
  std::string archived_;
  std::vector<std::string> members_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_RUN_FILE_READER_H_
