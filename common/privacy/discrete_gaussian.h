// An exact sampler of the discrete Gaussian distribution, which gives the
// integer x a probability proportional to exp(-x^2 / (2 deviation^2)).
//
// It is a ziggurat (Marsaglia and Tsang 2000) in integers. Rectangles of equal
// area cover the graph of that function. A point is drawn uniformly from them,
// and its column is the result if the point is below the graph. A table decides
// that for about 97 % of the points, fixed-point bounds for nearly all others,
// and arithmetic of unlimited precision for the rest. Nothing is approximated,
// the tails are not cut, and no floating-point number is used.
#ifndef PARLEY_COMMON_PRIVACY_DISCRETE_GAUSSIAN_H_
#define PARLEY_COMMON_PRIVACY_DISCRETE_GAUSSIAN_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "common/privacy/crypto.h"

namespace parley {

// The function height * 2^doublings * exp(-x^2 / (2 deviation^2)).
struct GaussianGraph {
  struct Bounds {
    uint64_t lower;
    uint64_t upper;
  };

  // Returns bounds on the value at x. The graph's peak must be below 2^100, and
  // bounds saturate at 2^63.
  Bounds At(uint64_t x) const;
  // Returns whether y + u is below the value at x, where u is uniform between 0
  // and 1. It reads as many digits of u as the answer needs.
  bool IsAbove(uint64_t x, uint64_t y, KeyStream& random) const;

  uint64_t deviation = 1;
  uint64_t height = 1;
  int doublings = 0;
};

// Thread-compatible. It reads ahead in `random`, which must outlive it.
class DiscreteGaussian {
 public:
  static constexpr int64_t kMaxDeviation = int64_t{1} << 40;

  // How a point is compared with the graph. Both have the same distribution.
  enum class Method { kFast, kUnlimitedPrecisionOnly };

  // 1 <= deviation <= kMaxDeviation.
  DiscreteGaussian(int64_t deviation, KeyStream& random,
                   Method method = Method::kFast);

  int64_t Next() {
    while (true) {
      // A word holds a layer (8 bits), a sign (1) and a cell of the layer (55).
      const uint64_t word = NextWord();
      const size_t layer = word % kLayers;
      const auto negative = static_cast<int64_t>(word / kLayers % 2);
      const uint64_t cell = word / (2 * kLayers);
      const int64_t x =
          cell < table_.layers[layer].cells_below
              ? static_cast<int64_t>(cell / table_.layers[layer].rows)
              : ColumnIfBelow(layer, cell);
      // Zero would count twice if it were accepted with both signs.
      if (x >= negative) return (x ^ -negative) + negative;
    }
  }

 private:
  static constexpr size_t kLayers = 256;
  static constexpr uint64_t kCells = uint64_t{1} << 55;  // In each layer.

  // Cell c is in column c / rows, at the height bottom + c % rows.
  struct Layer {
    uint64_t bottom = 0;
    uint64_t rows = 1;
    uint64_t cells_below =
        0;  // So many first cells are wholly below the graph.
  };
  struct Table {
    GaussianGraph graph;
    std::array<Layer, kLayers> layers;  // Layer 0 is the tail.
  };

  // Returns nothing if the layers do not reach the graph's peak.
  static std::optional<Table> Cover(const GaussianGraph& graph);
  static const Table& TableFor(uint64_t deviation);

  uint64_t NextWord() {
    if (used_ == words_.size()) {
      random_.Fill(words_.data(), sizeof words_);
      used_ = 0;
    }
    return words_[used_++];
  }
  // Draws a point in the cell, and returns -1 if it is not below the graph.
  int64_t ColumnIfBelow(size_t layer, uint64_t cell);

  Table table_;
  KeyStream& random_;
  const Method method_;
  std::array<uint64_t, 512> words_;
  size_t used_ = words_.size();
};

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_DISCRETE_GAUSSIAN_H_
