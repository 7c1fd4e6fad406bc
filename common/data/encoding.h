// Converts text to UTF-8 with iconv.
#ifndef PARLEY_COMMON_DATA_ENCODING_H_
#define PARLEY_COMMON_DATA_ENCODING_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

// Decodes one stream of bytes. Thread-compatible.
class TextDecoder {
 public:
  // Returns InvalidArgument if iconv does not know the encoding.
  static absl::StatusOr<TextDecoder> Create(const std::string& encoding);

  // Moves the complete characters from `bytes` to the end of `text`. Returns
  // false if it has stopped at bytes that are no character.
  bool Decode(std::string& bytes, std::string& text);
  // Appends the last character, which some encodings hold back in case an
  // accent follows.
  void Finish(std::string& text);

 private:
  explicit TextDecoder(void* converter);

  std::unique_ptr<void, int (*)(void*)> converter_;
};

// Removes a byte order mark from the beginning of `bytes`, and returns the
// encoding that it stands for. Returns an empty string if there is none.
std::string TakeByteOrderMark(absl::string_view& bytes);

// Returns the contents of a text file in UTF-8, without its byte order mark.
// A file that has no mark, or does not conform to it, is returned unchanged.
std::string DecodeMarkedText(std::string bytes);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_ENCODING_H_
