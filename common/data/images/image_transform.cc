#include "common/data/images/image_transform.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "common/base/log.h"
#include "common/data/images/picture.h"

namespace parley {
namespace {

// Weights are fixed-point numbers, and each of the two passes rounds to bytes.
// With Pillow's precision, the results are Pillow's.
constexpr int kWeightBits = 22;

uint8_t RoundWeightedSum(int32_t sum) {
  return static_cast<uint8_t>(
      std::min((sum + (1 << (kWeightBits - 1))) >> kWeightBits, 255));
}

// The input pixels, along one axis, of which an output pixel is the mean.
struct Taps {
  int64_t begin = 0;
  std::vector<int32_t> weights;

  int64_t end() const { return begin + std::ssize(weights); }
};

// Returns the taps of the `kept` central pixels of an axis that is resized from
// `from` to `to` pixels. The filter is a triangle, which is widened when
// shrinking so that every input pixel counts (antialiasing).
std::vector<Taps> TapsOfAxis(int64_t from, int64_t to, int64_t kept) {
  const double scale = static_cast<double>(from) / static_cast<double>(to);
  const double radius = std::max(scale, 1.0);
  // Halves are rounded to even, as in CenterCrop.
  const double cropped = std::nearbyint(static_cast<double>(to - kept) / 2);
  std::vector<Taps> all(kept);
  for (int64_t i = 0; i < kept; ++i) {
    const double centre = (cropped + static_cast<double>(i) + 0.5) * scale;
    const auto triangle = [&](int64_t pixel) {
      const double distance = static_cast<double>(pixel) + 0.5 - centre;
      return std::max(1 - std::fabs(distance) / radius, 0.0);
    };
    Taps& taps = all[i];
    taps.begin = std::max<int64_t>(std::llround(centre - radius), 0);
    const int64_t end = std::min<int64_t>(std::llround(centre + radius), from);
    double total = 0;
    for (int64_t at = taps.begin; at < end; ++at) total += triangle(at);
    taps.weights.reserve(end - taps.begin);
    for (int64_t at = taps.begin; at < end; ++at) {
      taps.weights.push_back(static_cast<int32_t>(
          std::lround(triangle(at) / total * (1 << kWeightBits))));
    }
  }
  return all;
}

template <int kChannels>
void ResizeLine(const uint8_t* line, const std::vector<Taps>& columns,
                uint8_t* out) {
  for (const Taps& taps : columns) {
    const uint8_t* in = line + taps.begin * kChannels;
    std::array<int32_t, kChannels> sums = {};
    for (const int32_t weight : taps.weights) {
#pragma GCC unroll 3
      for (int32_t& sum : sums) sum += weight * *in++;
    }
    for (const int32_t sum : sums) *out++ = RoundWeightedSum(sum);
  }
}

// Returns the weighted sums of the resized and cropped picture, channels last.
// Input lines are resized one at a time and added to the output lines that they
// belong to, so no memory depends on the picture's height.
std::vector<int32_t> ResizeAndCrop(const Picture& picture,
                                   const ImageTransform& transform) {
  const ImageShape& shape = transform.shape;
  int64_t height = shape.height, width = shape.width;
  if (transform.shorter_side > 0) {
    const int64_t shorter = std::min(picture.height, picture.width);
    height = picture.height * transform.shorter_side / shorter;
    width = picture.width * transform.shorter_side / shorter;
  }
  PARLEY_CHECK(height >= shape.height && width >= shape.width);
  const auto columns = TapsOfAxis(picture.width, width, shape.width);
  const auto lines = TapsOfAxis(picture.height, height, shape.height);
  const auto resize = shape.channels == 1 ? ResizeLine<1> : ResizeLine<3>;
  const int64_t size = shape.width * shape.channels;
  std::vector<uint8_t> resized(size);
  std::vector<int32_t> sums(shape.height * size);
  int64_t unfinished = 0;  // The first output line that needs more input.
  for (int64_t y = lines.front().begin; y < lines.back().end(); ++y) {
    resize(&picture.pixels[y * picture.width * shape.channels], columns,
           resized.data());
    while (lines[unfinished].end() <= y) ++unfinished;
    for (int64_t i = unfinished; i < shape.height && lines[i].begin <= y; ++i) {
      const int32_t weight = lines[i].weights[y - lines[i].begin];
      int32_t* const sum = &sums[i * size];
      for (int64_t x = 0; x < size; ++x) sum[x] += weight * resized[x];
    }
  }
  return sums;
}

}  // namespace

template <typename T>
void TransformPicture(const Picture& picture, const ImageTransform& transform,
                      T* out) {
  const int64_t channels = transform.shape.channels;
  PARLEY_CHECK(picture.channels == channels);
  const std::vector<int32_t> sums = ResizeAndCrop(picture, transform);
  for (int64_t c = 0; c < channels; ++c) {
    const double mean = transform.mean.empty() ? 0 : transform.mean.at(c);
    const double deviation = transform.std.empty() ? 1 : transform.std.at(c);
    std::array<T, 256> normalized;
    for (int level = 0; level < 256; ++level) {
      normalized[level] = static_cast<T>((level / 255.0 - mean) / deviation);
    }
    for (int64_t i = c; i < std::ssize(sums); i += channels) {
      *out++ = normalized[RoundWeightedSum(sums[i])];
    }
  }
}

template void TransformPicture(const Picture&, const ImageTransform&, float*);
template void TransformPicture(const Picture&, const ImageTransform&, double*);

}  // namespace parley
