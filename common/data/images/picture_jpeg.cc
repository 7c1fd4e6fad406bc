#include <csetjmp>
#include <cstdio>
#include <utility>
#include <vector>

// jpeglib.h needs <cstdio> before it, and jerror.h needs jpeglib.h.
// clang-format off
#include <jpeglib.h>
#include <jerror.h>
// clang-format on

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/data/images/picture_decoders.h"

namespace parley {
namespace {

// Each scan of a progressive file costs a pass over the picture, however few
// bytes it has. Encoders write about ten.
constexpr int kMaxScans = 100;

// Decodes one file. The bytes are borrowed.
class JpegDecoder {
 public:
  explicit JpegDecoder(absl::string_view bytes) : bytes_(bytes) {
    jpeg_.err = jpeg_std_error(&errors_);
    jpeg_.client_data = this;
    errors_.error_exit = OnError;
    errors_.emit_message = OnMessage;
    progress_.progress_monitor = OnProgress;
  }
  ~JpegDecoder() { jpeg_destroy_decompress(&jpeg_); }
  JpegDecoder(const JpegDecoder&) = delete;
  JpegDecoder& operator=(const JpegDecoder&) = delete;

  absl::StatusOr<StoredPicture> Decode(int64_t max_pixels) && {
    PARLEY_RETURN_IF_ERROR(Try(&JpegDecoder::ReadHeader));
    PARLEY_RETURN_IF_ERROR(
        CheckPictureSize(jpeg_.image_width, jpeg_.image_height, max_pixels));
    PictureMetadata metadata = FindMetadata();
    PARLEY_RETURN_IF_ERROR(Try(&JpegDecoder::ReadPixels));
    return StoredPicture{std::move(picture_), std::move(metadata)};
  }

 private:
  static JpegDecoder& Of(j_common_ptr jpeg) {
    return *static_cast<JpegDecoder*>(jpeg->client_data);
  }
  [[noreturn]] static void OnError(j_common_ptr jpeg) {
    jpeg->err->format_message(jpeg, Of(jpeg).message_);
    std::longjmp(Of(jpeg).on_error_, 1);
  }
  // libjpeg only warns of truncated and corrupt data, and makes up the missing
  // pixels. The warnings listed here are quirks of cameras that lose none.
  static void OnMessage(j_common_ptr jpeg, int level) {
    const int code = jpeg->err->msg_code;
    if (level < 0 && code != JWRN_EXTRANEOUS_DATA && code != JWRN_JFIF_MAJOR &&
        code != JWRN_NOT_SEQUENTIAL && code != JWRN_ADOBE_XFORM) {
      OnError(jpeg);
    }
  }
  static void OnProgress(j_common_ptr jpeg) {
    JpegDecoder& self = Of(jpeg);
    if (self.jpeg_.input_scan_number <= kMaxScans) return;
    std::snprintf(self.message_, sizeof self.message_, "more than %d scans",
                  kMaxScans);
    std::longjmp(self.on_error_, 1);
  }

  absl::Status Try(void (JpegDecoder::*step)()) {
    if (setjmp(on_error_) != 0) {
      if (errors_.msg_code == JERR_OUT_OF_MEMORY) {
        return absl::ResourceExhaustedError(
            "there is not enough memory to decode the picture");
      }
      return absl::InvalidArgumentError(absl::StrCat(
          "the JPEG file is damaged or unsupported (", message_, ")"));
    }
    (this->*step)();
    return absl::OkStatus();
  }

  void ReadHeader() {
    jpeg_create_decompress(&jpeg_);
    jpeg_.progress = &progress_;
    jpeg_mem_src(&jpeg_, reinterpret_cast<const unsigned char*>(bytes_.data()),
                 bytes_.size());
    jpeg_save_markers(&jpeg_, JPEG_APP0 + 1, 0xFFFF);
    jpeg_read_header(&jpeg_, TRUE);
  }

  PictureMetadata FindMetadata() const {
    PictureMetadata metadata;
    for (auto* marker = jpeg_.marker_list; marker; marker = marker->next) {
      const absl::string_view data(reinterpret_cast<const char*>(marker->data),
                                   marker->data_length);
      // EXIF data may continue in further markers.
      if (absl::StartsWith(data, {"Exif\0\0", 6})) {
        absl::StrAppend(&metadata.exif, data.substr(6));
      } else if (absl::StartsWith(data,
                                  {"http://ns.adobe.com/xap/1.0/\0", 29})) {
        metadata.xmp = std::string(data);
      }
    }
    return metadata;
  }

  void ReadPixels() {
    const bool cmyk = jpeg_.out_color_space == JCS_CMYK;
    const bool grey = jpeg_.out_color_space == JCS_GRAYSCALE;
    if (!cmyk && !grey) jpeg_.out_color_space = JCS_RGB;
    jpeg_start_decompress(&jpeg_);
    picture_.channels = grey ? 1 : 3;
    picture_.height = jpeg_.output_height;
    picture_.width = jpeg_.output_width;
    const int64_t line = picture_.width * picture_.channels;
    // Memory is touched only as far as the file has data for it.
    picture_.pixels.reserve(picture_.height * line);
    if (cmyk) cmyk_line_.resize(picture_.width * 4);
    for (int64_t y = 0; y < picture_.height; ++y) {
      picture_.pixels.resize((y + 1) * line);
      uint8_t* const out = &picture_.pixels[y * line];
      JSAMPROW row = cmyk ? cmyk_line_.data() : out;
      jpeg_read_scanlines(&jpeg_, &row, 1);
      if (cmyk) ConvertCmykLine(out);
    }
    jpeg_finish_decompress(&jpeg_);
  }

  // By Adobe's convention, files store 255 for no ink.
  void ConvertCmykLine(uint8_t* out) const {
    for (size_t i = 0; i < cmyk_line_.size(); i += 4) {
      for (size_t c = 0; c < 3; ++c) {
        *out++ = static_cast<uint8_t>(
            (cmyk_line_[i + c] * cmyk_line_[i + 3] + 127) / 255);
      }
    }
  }

  const absl::string_view bytes_;
  jpeg_decompress_struct jpeg_ = {};
  jpeg_error_mgr errors_ = {};
  jpeg_progress_mgr progress_ = {};
  std::jmp_buf on_error_;
  char message_[JMSG_LENGTH_MAX] = "";
  Picture picture_;
  std::vector<uint8_t> cmyk_line_;
};

}  // namespace

absl::StatusOr<StoredPicture> DecodeJpeg(absl::string_view bytes,
                                         int64_t max_pixels) {
  return JpegDecoder(bytes).Decode(max_pixels);
}

}  // namespace parley
