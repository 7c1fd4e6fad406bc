// Boosted trees as a model's parameters. FORMAT.md specifies their layout.
#ifndef PARLEY_MODULES_TREES_MODEL_FOREST_H_
#define PARLEY_MODULES_TREES_MODEL_FOREST_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/model/model.h"
#include "modules/trees/model/settings.h"

namespace parley {

inline constexpr float kForestFormat = 1;

// The children of node n are 2n + 1 and 2n + 2.
struct TreeNode {
  static constexpr int kNumbers = 5;  // Among the parameters.
  // The kinds. A split's kind says where a missing value goes.
  static constexpr float kAbsent = 0;
  static constexpr float kLeaf = 1;
  static constexpr float kMissingRight = 2;
  static constexpr float kMissingLeft = 3;

  float kind = kAbsent;
  float feature = 0;
  float value = 0;  // Of a leaf. Of a split: lower values go left.
  float gain = 0;
  float cover = 0;  // The sum of the Hessians.
};

// Reads the parameters of a forest. It borrows both arguments, and `numbers`
// has the size that the settings determine. Immutable.
class Forest {
 public:
  Forest(const TreeSettings& settings, absl::Span<const float> numbers)
      : settings_(settings), numbers_(numbers) {}

  // Returns the index of the first parameter of a round's trees, from round 0.
  static int64_t OffsetOf(const TreeSettings& settings, int64_t round);

  // Returns InvalidArgument if the forest is damaged or has another format.
  absl::Status Check() const;

  int64_t rounds() const;
  float base(int output) const { return numbers_[1 + output]; }
  TreeNode node(int64_t round, int output, int index) const;

  // Adds the rounds from `first` on to `margins`, which has the outputs of each
  // row in turn, and starts anew if `first` is 0. Returns the error of Check if
  // a row reaches a damaged node.
  absl::Status AddMargins(int64_t first, const Batch<float>& batch,
                          std::vector<float>& margins) const;

 private:
  bool IsSplit(const TreeNode& node, int index) const;
  // Returns the value that a row gets below node `index`, or NaN if that is
  // damaged. If the row's category is uncertain, it is the expected value.
  float ValueBelow(int64_t round, int output, int index,
                   const float* features) const;

  const TreeSettings& settings_;
  const absl::Span<const float> numbers_;
};

// Returns the forest as a model that evaluates but has no gradient, or the
// error of CheckTreeSettings.
absl::StatusOr<std::unique_ptr<Model<float>>> MakeForestModel(
    TreeSettings settings);

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_FOREST_H_
