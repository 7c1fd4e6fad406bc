// The decoders behind DecodePicture, whose errors they share.
//
// libjpeg and libpng report errors by longjmp, which runs no destructors. Each
// decoder therefore keeps its state in an object that outlives the function
// that calls setjmp, and has no object with a destructor on the stack between
// that function and the library.
#ifndef PARLEY_COMMON_DATA_IMAGES_PICTURE_DECODERS_H_
#define PARLEY_COMMON_DATA_IMAGES_PICTURE_DECODERS_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/images/picture.h"
#include "common/data/images/picture_orientation.h"

namespace parley {

// A picture as the file stores it: not yet turned, and grey if the file is.
struct StoredPicture {
  Picture picture;
  PictureMetadata metadata;
};

absl::StatusOr<StoredPicture> DecodeJpeg(absl::string_view bytes,
                                         int64_t max_pixels);
absl::StatusOr<StoredPicture> DecodePng(absl::string_view bytes,
                                        int64_t max_pixels);

// Returns ResourceExhausted if a picture of this size must not be decoded.
absl::Status CheckPictureSize(int64_t width, int64_t height,
                              int64_t max_pixels);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_IMAGES_PICTURE_DECODERS_H_
