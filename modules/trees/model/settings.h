// The settings and the limits of model.trees.
#ifndef PARLEY_MODULES_TREES_MODEL_SETTINGS_H_
#define PARLEY_MODULES_TREES_MODEL_SETTINGS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace parley {

inline constexpr int kMaxTreeFeatures = 10'000;
inline constexpr int kMaxTreeClasses = 1'000;
inline constexpr int kMaxTreeDepth = 12;
inline constexpr int kMaxTreeBins = 32'768;  // Of one feature.
inline constexpr int64_t kMaxForestNodes = int64_t{1} << 22;
inline constexpr int64_t kMaxRoundNodes = 1 << 16;
// A history of this size and two more rounds fit into a control message.
inline constexpr size_t kMaxHistoryBytes = 2'800'000;
// The 64-bit words of one answer, which must fit into a control message.
inline constexpr int64_t kMaxTreeWords = 450'000;
// A row's gradient and Hessian are integers of about this many bits, so the
// sums of kMaxTreeRows rows fit into 64 bits.
inline constexpr int kGradientBits = 32;
inline constexpr int64_t kMaxTreeRows = 1'000'000'000;

// The public facts on which trees with privacy.dp rely.
struct TreePrivacy {
  double clip_norm = 1;
  double target_mean = 0;  // These two are of a regression.
  double target_deviation = 1;
  std::vector<std::pair<double, double>> ranges = {};  // Of each feature.
};

// The members mean what the run file's fields of the same names do.
struct TreeSettings {
  int features = 0;
  int classes = 0;  // 0 for a regression.
  int depth = 6;
  int bins = 256;
  int64_t min_rows = 10;
  int64_t max_rounds = 1;
  double learning_rate = 0.3;
  double lambda = 1;
  double min_child_weight = 1;
  uint64_t seed = 1;
  std::vector<double> class_weights = {};  // Empty if they are not listed.
  bool balanced = false;                   // The weights follow the counts.
  std::optional<TreePrivacy> privacy = {};
  bool evaluates_only = false;
  bool weighted = false;  // A positive weight follows the features of each row.
  // The features with which the margin may only rise (1) or only fall (−1).
  std::map<int, int> monotone = {};
  // For new rows: the column of each feature that stands for a category, or
  // else
  // "". A value between 0 and 1 is then the chance that the row has it.
  std::vector<std::string> category_columns = {};

  // Returns the number of trees in a round.
  int outputs() const { return classes > 2 ? classes : 1; }
  // Returns the number of nodes of a complete tree.
  int nodes() const { return (2 << depth) - 1; }
};

// Returns InvalidArgument, with the way out, if the settings exceed a limit.
// The other functions of this folder require settings that pass.
absl::Status CheckTreeSettings(const TreeSettings& settings);

// Returns a bound on the bytes that a site sends for the trees of one round.
int64_t TreeBytesPerRound(const TreeSettings& settings);

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_SETTINGS_H_
