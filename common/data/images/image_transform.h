// Turns a decoded picture into a model's input, with the results of Pillow and
// torchvision's Resize, CenterCrop, ToTensor and Normalize.
#ifndef PARLEY_COMMON_DATA_IMAGES_IMAGE_TRANSFORM_H_
#define PARLEY_COMMON_DATA_IMAGES_IMAGE_TRANSFORM_H_

#include <cstdint>
#include <vector>

#include "common/data/images/image_shape.h"

namespace parley {

struct Picture;

struct ImageTransform {
  ImageShape shape = {};  // Of the result, with 1 or 3 channels.
  // The length to which the shorter side is resized before the centre is
  // cropped: at least the height and width of `shape`. If 0, the whole picture
  // is resized to `shape`.
  int64_t shorter_side = 0;
  // Each is empty or has one number for each channel.
  std::vector<double> mean = {};
  std::vector<double> std = {};
};

// Writes channels × height × width numbers to `out`. The picture must have the
// transform's number of channels.
template <typename T>
void TransformPicture(const Picture& picture, const ImageTransform& transform,
                      T* out);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_IMAGES_IMAGE_TRANSFORM_H_
