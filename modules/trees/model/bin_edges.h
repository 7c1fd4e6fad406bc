// Finds the edges of the features' bins from counts that are summed over the
// sites. FORMAT.md states what the counts and the edges reveal.
#ifndef PARLEY_MODULES_TREES_MODEL_BIN_EDGES_H_
#define PARLEY_MODULES_TREES_MODEL_BIN_EDGES_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/model/batch.h"
#include "modules/trees/model/settings.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// A site's values, as integer keys in the order of the values. Immutable.
class SortedFeatures {
 public:
  // Ignores the last `skipped` columns.
  explicit SortedFeatures(const Batch<float>& rows, int skipped = 0);

  // Returns the number of values in each range, or InvalidArgument.
  absl::StatusOr<std::vector<int64_t>> Count(
      const v1::TreeQuestion::Ranges& ranges) const;

 private:
  std::vector<std::vector<uint32_t>> keys_;  // By feature, without NaNs.
};

// Halves ranges of keys until they are small enough for the bins, or have fewer
// than min_rows rows. That takes at most 32 questions. It borrows the settings.
// Thread-compatible.
class EdgeFinder {
 public:
  explicit EdgeFinder(const TreeSettings& settings);

  // Returns the next question, and the number of counts that answer it. There
  // are none once the edges are found.
  const v1::TreeQuestion::Ranges& question() const { return question_; }
  int64_t counts() const { return counts_; }

  // Takes their sum over the sites. Returns InvalidArgument if it contradicts
  // the earlier ones.
  absl::Status Take(absl::Span<const int64_t> counts);

  // Returns the ascending edges of a feature's bins.
  std::vector<float> EdgesOf(int feature) const;
  // Returns the largest row count of any bin or slot for missing values, given
  // the number of all rows.
  int64_t MostRowsInSlot(int64_t rows) const;

 private:
  // The keys from `low` to `low` + 2^`bits` − 1.
  struct Range {
    uint32_t low;
    int bits;
    int64_t rows;
  };
  using Ranges = std::vector<Range>;  // Ascending, and none without rows.

  // Returns the index of the first range of each bin but the first, if a bin
  // that has min_rows rows takes no range that would bring it above `size`.
  std::vector<size_t> Cut(const Ranges& ranges, int64_t size) const;
  // Returns the lowest size at which there are no more bins than allowed.
  int64_t BinSize(const Ranges& ranges) const;

  const TreeSettings& settings_;
  std::vector<Ranges> ranges_;  // By feature.
  v1::TreeQuestion::Ranges question_;
  int64_t counts_ = 0;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_BIN_EDGES_H_
