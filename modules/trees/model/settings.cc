#include "modules/trees/model/settings.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace parley {

absl::Status CheckTreeSettings(const TreeSettings& settings) {
  const auto refuse = [](const auto&... why) {
    return absl::InvalidArgumentError(absl::StrCat("model.trees ", why...));
  };
  if (settings.features < 1 || settings.features > kMaxTreeFeatures) {
    return refuse("takes 1 to ", kMaxTreeFeatures,
                  " features, with one for each category, but the data has ",
                  settings.features, "; list the columns in data.columns");
  }
  if (settings.classes < 0 || settings.classes == 1 ||
      settings.classes > kMaxTreeClasses) {
    return refuse("takes 2 to ", kMaxTreeClasses, " classes, but the data has ",
                  settings.classes,
                  "; to predict a number, set model.trees.loss: SQUARED");
  }
  if (!settings.class_weights.empty() &&
      std::ssize(settings.class_weights) != settings.classes) {
    return refuse("needs one of local.class_weights for each of the ",
                  settings.classes, " classes");
  }
  if (!settings.monotone.empty() && settings.classes > 2) {
    return refuse(
        "takes increasing and decreasing only for a number or two classes, but "
        "the data has ",
        settings.classes,
        " classes, whose probabilities cannot all rise or fall");
  }
  if (settings.depth < 1 || settings.depth > kMaxTreeDepth ||
      settings.bins < 2 || settings.bins > kMaxTreeBins ||
      settings.min_rows < 1 || settings.max_rounds < 1) {
    return refuse("has a depth, bins, min_rows or max_rounds out of range");
  }
  const int64_t per_round = int64_t{settings.outputs()} * settings.nodes();
  if (per_round > kMaxRoundNodes) {
    return refuse("cannot grow ", settings.outputs(), " trees of depth ",
                  settings.depth, " in a round; lower model.trees.depth");
  }
  if (settings.max_rounds > kMaxForestNodes / per_round) {
    return refuse("has room for ", kMaxForestNodes / per_round,
                  " rounds of this size, but the run has ", settings.max_rounds,
                  "; lower model.trees.depth or stop.rounds");
  }
  if (settings.privacy &&
      std::ssize(settings.privacy->ranges) != settings.features) {
    return refuse(
        "with privacy.dp needs each column's range, which data.prepare "
        "declares or measures; use CSV data, and remove model.features");
  }
  return absl::OkStatus();
}

int64_t TreeBytesPerRound(const TreeSettings& settings) {
  const int64_t leaves = int64_t{settings.outputs()} << settings.depth;
  if (settings.privacy) return 16 * leaves;
  // One of each two siblings has a histogram, and the leaves have none.
  const int64_t words = int64_t{2} * settings.features * (settings.bins + 1);
  return 8 * std::min(words, kMaxTreeWords) * leaves / 2;
}

}  // namespace parley
