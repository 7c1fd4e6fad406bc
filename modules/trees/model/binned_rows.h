// A site's rows as bin numbers, their way down a tree, and their histograms.
#ifndef PARLEY_MODULES_TREES_MODEL_BINNED_ROWS_H_
#define PARLEY_MODULES_TREES_MODEL_BINNED_ROWS_H_

#include <cstdint>
#include <map>
#include <variant>
#include <vector>

#include "absl/types/span.h"
#include "common/model/batch.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// A gradient and a Hessian as integers modulo 2^64, which are added at once.
using GradientPair [[gnu::vector_size(16)]] = uint64_t;

// Returns the first slot of each feature in a histogram, and then the number of
// slots. A feature has one for each bin, and a last one for missing values.
std::vector<int32_t> FirstSlots(const v1::TreeStart& start);

// Immutable.
class BinnedRows {
 public:
  // `start` has valid edges for each feature of `rows`. A weight may follow.
  BinnedRows(const Batch<float>& rows, const v1::TreeStart& start);

  int64_t rows() const { return rows_; }
  int32_t slots() const { return first_slots_.back(); }
  bool HasBin(int feature, int bin) const;

  // Adds the pairs of the listed rows to a histogram of two words per slot.
  // `pairs` has one for each of all rows.
  void AddToHistogram(absl::Span<const uint32_t> rows,
                      const GradientPair* pairs, uint64_t* histogram) const;

  // Moves the rows that go left to the front, keeps the order on each side, and
  // returns their number. `scratch` has room for all rows.
  size_t Split(const v1::TreeOutline::Split& split, absl::Span<uint32_t> rows,
               uint32_t* scratch) const;

 private:
  // Histograms read whole rows, and splits read one feature.
  template <typename Code>
  struct Codes {
    std::vector<Code> by_row;
    std::vector<Code> by_feature;
  };

  int64_t rows_;
  std::vector<int32_t> first_slots_;
  std::variant<Codes<uint8_t>, Codes<uint16_t>> codes_;
};

// Which rows are in each node of one tree. Thread-compatible.
class RowPartition {
 public:
  // Divides the rows by the tree's splits, of which it skips those that it has
  // applied before. Returns false if they are not a tree of at most `depth`.
  bool Follow(const BinnedRows& rows, const v1::TreeOutline& tree, int depth);

  // Returns whether the tree has the node, and has not split it.
  bool IsLeaf(int node) const { return leaves_.contains(node); }
  // Returns the rows of such a node in ascending order.
  absl::Span<const uint32_t> RowsOf(int node) const { return leaves_.at(node); }

 private:
  std::vector<uint32_t> order_;
  std::vector<uint32_t> scratch_;
  std::map<int, absl::Span<uint32_t>> leaves_;  // Their parts of `order_`.
  std::vector<v1::TreeOutline::Split> applied_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_BINNED_ROWS_H_
