#include "common/data/images/picture.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/data/images/picture_decoders.h"

namespace parley {
namespace {

absl::StatusOr<StoredPicture> DecodeAnyFormat(absl::string_view bytes,
                                              int64_t max_pixels) {
  if (absl::StartsWith(bytes, "\xFF\xD8\xFF")) {
    return DecodeJpeg(bytes, max_pixels);
  }
  if (absl::StartsWith(bytes, "\x89PNG")) return DecodePng(bytes, max_pixels);
  if (bytes.empty()) return absl::InvalidArgumentError("the file is empty");
  constexpr struct {
    size_t offset;
    absl::string_view signature, name;
  } kOthers[] = {{8, "WEBP", "WebP"},   {4, "ftyp", "HEIC or AVIF"},
                 {0, "GIF8", "GIF"},    {0, "BM", "BMP"},
                 {0, "II*", "TIFF"},    {0, {"MM\0*", 4}, "TIFF"},
                 {128, "DICM", "DICOM"}};
  for (const auto& [offset, signature, name] : kOthers) {
    if (absl::StartsWith(absl::ClippedSubstr(bytes, offset), signature)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the file is in ", name, " format; convert it to JPEG or PNG"));
    }
  }
  return absl::InvalidArgumentError("the file is neither JPEG nor PNG");
}

Picture TurnUpright(Picture stored, int orientation) {
  if (orientation == 1) return stored;
  // Orientations 2 to 8 reverse the stored rows or columns, or swap the axes.
  const bool right_to_left = orientation == 2 || orientation == 3 ||
                             orientation == 7 || orientation == 8;
  const bool bottom_up = orientation == 3 || orientation == 4 ||
                         orientation == 6 || orientation == 7;
  const int64_t channels = stored.channels, line = stored.width * channels;
  const int64_t first = (right_to_left ? line - channels : 0) +
                        (bottom_up ? (stored.height - 1) * line : 0);
  int64_t x_step = right_to_left ? -channels : channels;
  int64_t y_step = bottom_up ? -line : line;
  Picture upright = {channels, stored.height, stored.width};
  if (orientation >= 5) {
    std::swap(x_step, y_step);
    std::swap(upright.height, upright.width);
  }
  upright.pixels.resize(stored.pixels.size());
  uint8_t* out = upright.pixels.data();
  for (int64_t y = 0; y < upright.height; ++y) {
    for (int64_t x = 0; x < upright.width; ++x) {
      const uint8_t* const in = &stored.pixels[first + y * y_step + x * x_step];
      for (int64_t c = 0; c < channels; ++c) *out++ = in[c];
    }
  }
  return upright;
}

void ConvertChannels(int64_t channels, Picture* picture) {
  if (picture->channels == channels) return;
  const int64_t count = picture->height * picture->width;
  std::vector<uint8_t> converted(count * channels);
  const uint8_t* const in = picture->pixels.data();
  for (int64_t i = 0; i < count; ++i) {
    if (channels == 3) {
      std::fill_n(&converted[3 * i], 3, in[i]);
    } else {
      // The luma of ITU-R BT.601, 0.299 R + 0.587 G + 0.114 B, in 16 bits.
      const uint8_t* const rgb = in + 3 * i;
      converted[i] = static_cast<uint8_t>(
          (19595 * rgb[0] + 38470 * rgb[1] + 7471 * rgb[2] + 32768) >> 16);
    }
  }
  picture->pixels = std::move(converted);
  picture->channels = channels;
}

}  // namespace

absl::Status CheckPictureSize(int64_t width, int64_t height,
                              int64_t max_pixels) {
  // A progressive CMYK file needs the most: 8 for coefficients, 3 for pixels.
  constexpr int64_t kBytesPerPixel = 11;
  static const int64_t memory = UsableMemory();
  const int64_t limit = std::min(max_pixels, memory / kBytesPerPixel);
  if (std::max(width, height) <= kMaxPictureSide && width * height <= limit) {
    return absl::OkStatus();
  }
  return absl::ResourceExhaustedError(absl::StrCat(
      "the picture has ", width, " × ", height, " pixels, but the maximum is ",
      limit, limit < max_pixels ? " with this machine's memory" : " in all",
      ", and ", kMaxPictureSide, " on a side; scale it down"));
}

absl::StatusOr<Picture> DecodePicture(absl::string_view bytes, int64_t channels,
                                      int64_t max_pixels) {
  PARLEY_CHECK(channels == 1 || channels == 3);
  PARLEY_ASSIGN_OR_RETURN(StoredPicture stored,
                          DecodeAnyFormat(bytes, max_pixels));
  Picture picture =
      TurnUpright(std::move(stored.picture), OrientationOf(stored.metadata));
  ConvertChannels(channels, &picture);
  return picture;
}

}  // namespace parley
