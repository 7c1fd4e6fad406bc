// A JPEG or PNG file, decoded and then resized in both ways.
#include "common/data/images/picture.h"

#include "common/data/images/image_transform.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(picture) {
  const int64_t channels = input.size() % 2 == 0 ? 1 : 3;
  // Larger pictures would only be slower.
  const auto picture = DecodePicture(input, channels, /*max_pixels=*/1 << 18);
  if (!picture.ok()) return;
  float out[3 * 5 * 7];
  for (const int64_t shorter_side : {0, 8}) {
    TransformPicture(*picture, {{channels, 5, 7}, shorter_side}, out);
  }
}

}  // namespace parley
