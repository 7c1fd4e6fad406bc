// Reads a text file line by line.
#ifndef PARLEY_COMMON_DATA_INPUT_LINE_READER_H_
#define PARLEY_COMMON_DATA_INPUT_LINE_READER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/encoding.h"
#include "common/data/input/input_file.h"

namespace parley {

// Lines are numbered from 1 and exclude the byte order mark and line ending
// (LF, CRLF, or CR if there is no LF). Thread-compatible.
class LineReader {
 public:
  // Converts the text to UTF-8 from the encoding that its byte order mark or
  // else `encoding` names. If that fails, the last line is not valid UTF-8.
  // Without either, the bytes are unchanged. Passes on the errors of InputFile
  // and TextDecoder.
  static absl::StatusOr<LineReader> Open(const std::string& path);
  static absl::StatusOr<LineReader> Open(std::unique_ptr<InputFile> file,
                                         const std::string& encoding = "");

  // Advances to the next line, or returns false at the end. Returns
  // InvalidArgument if a line exceeds 256 MiB. Passes on InputFile's errors.
  absl::StatusOr<bool> Next();
  // Valid until the next call of Next().
  absl::string_view line() const { return line_; }
  int64_t number() const { return number_; }
  const std::string& encoding() const { return encoding_; }
  // Returns the fraction of the file read so far, or 0 if it is unknown.
  double share() const;

  // Returns InvalidArgument with the message "path:line: what".
  absl::Status Error(absl::string_view what) const;

 private:
  explicit LineReader(std::unique_ptr<InputFile> file);
  absl::Status Begin(const std::string& encoding);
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
  std::string encoding_;
  std::optional<TextDecoder> decoder_;  // Unless the encoding is UTF-8.
  std::string raw_;                     // Bytes that are not yet decoded.
  absl::string_view line_;
  int64_t number_ = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_LINE_READER_H_
