// Decodes JPEG and PNG files.
#ifndef PARLEY_COMMON_DATA_IMAGES_PICTURE_H_
#define PARLEY_COMMON_DATA_IMAGES_PICTURE_H_

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr int64_t kMaxPictureSide = 65500;  // As libjpeg's.
inline constexpr int64_t kMaxPicturePixels = int64_t{1} << 27;

struct Picture {
  int64_t channels = 0;  // 1 for grey; 3 for red, green and blue.
  int64_t height = 0;
  int64_t width = 0;
  std::vector<uint8_t> pixels = {};  // height × width × channels
};

// Decodes a file, whose first bytes determine the format, to 1 or 3 channels as
// Pillow's convert("L") or convert("RGB") does. The picture is turned upright
// according to its EXIF orientation, and 16-bit samples keep their high byte.
// Returns InvalidArgument if the file is damaged or of another format, and
// ResourceExhausted, before allocating, if the picture is too large. Messages
// do not name the file.
absl::StatusOr<Picture> DecodePicture(absl::string_view bytes, int64_t channels,
                                      int64_t max_pixels = kMaxPicturePixels);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_IMAGES_PICTURE_H_
