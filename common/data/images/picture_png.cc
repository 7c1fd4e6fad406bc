#include <png.h>

#include <csetjmp>
#include <cstdio>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/data/images/picture_decoders.h"

namespace parley {
namespace {

// Decodes one file. The bytes are borrowed.
class PngDecoder {
 public:
  explicit PngDecoder(absl::string_view bytes) : unread_(bytes) {}
  ~PngDecoder() { png_destroy_read_struct(&png_, &info_, nullptr); }
  PngDecoder(const PngDecoder&) = delete;
  PngDecoder& operator=(const PngDecoder&) = delete;

  absl::StatusOr<Picture> Decode(int64_t max_pixels) && {
    PARLEY_RETURN_IF_ERROR(Try(&PngDecoder::ReadHeader));
    picture_.height = png_get_image_height(png_, info_);
    picture_.width = png_get_image_width(png_, info_);
    PARLEY_RETURN_IF_ERROR(
        CheckPictureSize(picture_.width, picture_.height, max_pixels));
    PARLEY_RETURN_IF_ERROR(Try(&PngDecoder::ReadPixels));
    return std::move(picture_);
  }

 private:
  [[noreturn]] static void OnError(png_structp png, png_const_charp message) {
    auto& self = *static_cast<PngDecoder*>(png_get_error_ptr(png));
    std::snprintf(self.message_, sizeof self.message_, "%s", message);
    std::longjmp(self.on_error_, 1);
  }
  // libpng warns only of what leaves the pixels intact.
  static void OnWarning(png_structp, png_const_charp) {}
  static void OnRead(png_structp png, png_bytep out, size_t size) {
    auto& self = *static_cast<PngDecoder*>(png_get_io_ptr(png));
    if (size > self.unread_.size()) png_error(png, "the file is truncated");
    if (size > 0) std::memcpy(out, self.unread_.data(), size);
    self.unread_.remove_prefix(size);
  }

  absl::Status Try(void (PngDecoder::*step)()) {
    if (setjmp(on_error_) != 0) {
      if (std::strstr(message_, "memory") != nullptr) {
        return absl::ResourceExhaustedError(
            "there is not enough memory to decode the picture");
      }
      return absl::InvalidArgumentError(
          absl::StrCat("the PNG file is damaged (", message_, ")"));
    }
    (this->*step)();
    return absl::OkStatus();
  }

  void ReadHeader() {
    png_ =
        png_create_read_struct(PNG_LIBPNG_VER_STRING, this, OnError, OnWarning);
    info_ = png_create_info_struct(png_);
    PARLEY_CHECK(info_ != nullptr);
    png_set_read_fn(png_, this, OnRead);
    // CheckPictureSize has the better message.
    png_set_user_limits(png_, PNG_UINT_31_MAX, PNG_UINT_31_MAX);
    // Skips text and colour profiles, which may unpack to any size.
    png_set_keep_unknown_chunks(png_, PNG_HANDLE_CHUNK_NEVER, nullptr, -1);
    png_read_info(png_, info_);
  }

  void ReadPixels() {
    png_set_expand(png_);
    png_set_strip_16(png_);
    png_set_strip_alpha(png_);
    const int passes = png_set_interlace_handling(png_);
    png_read_update_info(png_, info_);
    picture_.channels = png_get_channels(png_, info_);
    const size_t line = picture_.width * picture_.channels;
    PARLEY_CHECK(png_get_rowbytes(png_, info_) == line);
    // Memory is touched only as far as the file has data for it.
    picture_.pixels.reserve(picture_.height * line);
    for (int pass = 0; pass < passes; ++pass) {
      for (int64_t y = 0; y < picture_.height; ++y) {
        if (pass == 0) picture_.pixels.resize((y + 1) * line);
        png_read_row(png_, &picture_.pixels[y * line], nullptr);
      }
    }
    png_read_end(png_, info_);
  }

  absl::string_view unread_;
  png_structp png_ = nullptr;
  png_infop info_ = nullptr;
  std::jmp_buf on_error_;
  char message_[200] = "";
  Picture picture_;
};

}  // namespace

absl::StatusOr<StoredPicture> DecodePng(absl::string_view bytes,
                                        int64_t max_pixels) {
  PARLEY_ASSIGN_OR_RETURN(Picture picture,
                          PngDecoder(bytes).Decode(max_pixels));
  return StoredPicture{std::move(picture), FindPngMetadata(bytes)};
}

}  // namespace parley
