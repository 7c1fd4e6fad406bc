#include "common/data/input/line_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr size_t kTextBlock = 1 << 20;
constexpr size_t kLongestLine = size_t{256} << 20;

}  // namespace

absl::StatusOr<LineReader> LineReader::Open(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(auto file, InputFile::Open(path));
  return Open(std::move(file));
}

absl::StatusOr<LineReader> LineReader::Open(std::unique_ptr<InputFile> file,
                                            const std::string& encoding) {
  LineReader reader(std::move(file));
  PARLEY_RETURN_IF_ERROR(reader.Begin(encoding));
  return reader;
}

// A small file shall not cost a large buffer, which takes longer than to read
// it. The byte more shows its end.
LineReader::LineReader(std::unique_ptr<InputFile> file)
    : file_(std::move(file)),
      buffer_(file_->plain_size() == 0
                  ? kTextBlock
                  : std::min<uint64_t>(kTextBlock, file_->plain_size() + 1),
              '\0') {}

absl::Status LineReader::Begin(const std::string& encoding) {
  PARLEY_RETURN_IF_ERROR(Fill());
  absl::string_view text(buffer_.data(), filled_);
  encoding_ = TakeByteOrderMark(text);
  if (encoding_.empty()) encoding_ = encoding.empty() ? "UTF-8" : encoding;
  if (encoding_ == "UTF-8") {
    position_ = filled_ - text.size();
  } else {
    PARLEY_ASSIGN_OR_RETURN(decoder_, TextDecoder::Create(encoding_));
    raw_ = std::string(text);
    filled_ = 0;
    Decode();
    text = absl::string_view(buffer_.data(), filled_);
  }
  // One at the end of the buffer may belong to a CRLF.
  if (text.find('\n') == text.npos && text.find('\r') < text.size() - 1) {
    end_ = '\r';
  }
  return absl::OkStatus();
}

absl::Status LineReader::Fill() {
  if (!decoder_) {
    const size_t room = buffer_.size() - filled_;
    PARLEY_ASSIGN_OR_RETURN(const int64_t got,
                            file_->Read(buffer_.data() + filled_, room));
    read_ += got;
    at_end_ = got < static_cast<int64_t>(room);
    filled_ += got;
    return absl::OkStatus();
  }
  const size_t left = raw_.size();
  raw_.resize(left + kTextBlock);
  PARLEY_ASSIGN_OR_RETURN(const int64_t got,
                          file_->Read(raw_.data() + left, kTextBlock));
  raw_.resize(left + got);
  at_end_ = got < static_cast<int64_t>(kTextBlock);
  Decode();
  return absl::OkStatus();
}

double LineReader::share() const {
  if (decoder_ || file_->plain_size() == 0) return 0;
  return static_cast<double>(read_ - (filled_ - position_)) /
         static_cast<double>(file_->plain_size());
}

void LineReader::Decode() {
  std::string text;
  if (!decoder_->Decode(raw_, text) || (at_end_ && !raw_.empty())) {
    text += '\xFF';
    at_end_ = true;
  } else if (at_end_) {
    decoder_->Finish(text);
  }
  if (buffer_.size() < filled_ + text.size()) {
    buffer_.resize(filled_ + text.size());
  }
  text.copy(buffer_.data() + filled_, text.size());
  filled_ += text.size();
}

absl::StatusOr<bool> LineReader::Next() {
  size_t searched = position_;
  while (true) {
    const char* const from = buffer_.data() + searched;
    const void* const found = std::memchr(from, end_, filled_ - searched);
    const bool last = found == nullptr && at_end_;
    if (last && position_ == filled_) return false;
    if (found != nullptr || last) {
      const size_t end =
          last ? filled_ : static_cast<const char*>(found) - buffer_.data();
      line_ = absl::string_view(buffer_.data() + position_, end - position_);
      if (end_ == '\n' && !line_.empty() && line_.back() == '\r') {
        line_.remove_suffix(1);
      }
      position_ = last ? end : end + 1;
      ++number_;
      return true;
    }
    // Keeps the beginning of the line and reads on behind it.
    filled_ -= position_;
    std::memmove(buffer_.data(), buffer_.data() + position_, filled_);
    position_ = 0;
    searched = filled_;
    if (filled_ == buffer_.size()) {
      if (filled_ >= kLongestLine) {
        ++number_;
        return Error("the line exceeds 256 MiB; is this a text file?");
      }
      buffer_.resize(2 * filled_);
    }
    PARLEY_RETURN_IF_ERROR(Fill());
  }
}

absl::Status LineReader::Error(absl::string_view what) const {
  return absl::InvalidArgumentError(
      absl::StrCat(file_->path(), ":", number_, ": ", what));
}

}  // namespace parley
