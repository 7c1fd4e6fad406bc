// Reads a text file line by line.
#ifndef PARLEY_COMMON_DATA_INPUT_LINE_READER_H_
#define PARLEY_COMMON_DATA_INPUT_LINE_READER_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/input/input_file.h"

namespace parley {

// Lines are numbered from 1 and exclude the byte order mark and line ending
// (LF, CRLF, or CR if there is no LF). UTF-16 with a byte order mark is
// converted to UTF-8; other bytes are unchanged. Thread-compatible.
class LineReader {
 public:
  // Passes on InputFile's errors. Returns InvalidArgument for UTF-32.
  static absl::StatusOr<LineReader> Open(const std::string& path);
  static absl::StatusOr<LineReader> Open(std::unique_ptr<InputFile> file);

  // Advances to the next line, or returns false at the end. Returns
  // InvalidArgument if a line exceeds 256 MiB. Passes on InputFile's errors.
  absl::StatusOr<bool> Next();
  // Valid until the next call of Next().
  absl::string_view line() const { return line_; }
  int64_t number() const { return number_; }
  bool utf16() const { return utf16_ != kNo; }
  // Returns the fraction of the file read so far, or 0 if it is unknown.
  double share() const;

  // Returns InvalidArgument with the message "path:line: what".
  absl::Status Error(absl::string_view what) const;

 private:
  enum Utf16 { kNo, kLittleEndian, kBigEndian };

  explicit LineReader(std::unique_ptr<InputFile> file);
  absl::Status Begin();
  // Appends more of the file to the buffer and updates at_end_.
  absl::Status Fill();
  // Moves the complete characters of raw_ to the buffer, as UTF-8.
  void Decode();

  std::unique_ptr<InputFile> file_;
  std::string buffer_;
  size_t position_ = 0;  // The next line's offset in the buffer.
  size_t filled_ = 0;    // Bytes of text in the buffer.
  uint64_t read_ = 0;    // Bytes read from the file.
  bool at_end_ = false;  // Whether the whole file has been read.
  char end_ = '\n';      // The line terminator.
  Utf16 utf16_ = kNo;
  std::string raw_;  // UTF-16 that is not yet decoded.
  absl::string_view line_;
  int64_t number_ = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_LINE_READER_H_
