// A site's side of model.trees: it follows the forest, and sums its rows.
#ifndef PARLEY_MODULES_TREES_MODEL_TREE_SITE_H_
#define PARLEY_MODULES_TREES_MODEL_TREE_SITE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "common/privacy/tally.h"
#include "modules/trees/model/bin_edges.h"
#include "modules/trees/model/binned_rows.h"
#include "modules/trees/model/settings.h"
#include "parley/v1/trees.pb.h"

namespace parley {

// Its answers depend only on the rows and on the question. What it keeps in
// between only saves time, so a new instance can take over at any point.
// Thread-compatible.
class TreeSite {
 public:
  // Both sets have the settings' features, and class indices or real targets.
  TreeSite(TreeSettings settings, Dataset<float> train, Dataset<float> held_out,
           bool measures = true);

  const TreeSettings& settings() const { return settings_; }
  int64_t rows() const { return train_.data.rows(); }
  bool measures() const { return measures_; }  // As evaluation.measures.

  // Brings the margins up to the steps that have this digest. Returns NotFound
  // if that needs earlier steps than `history` has, and InvalidArgument if a
  // step is malformed. The methods below need a successful call.
  absl::Status Follow(const v1::TreeHistory& history,
                      const std::string& digest);

  // Returns the sums that are asked for. With privacy.dp, one protected unit
  // changes them by a norm of at most kClippedUnits. InvalidArgument means that
  // the question is malformed, and does not depend on the rows. If `packed` is
  // not null, histograms are packed into it instead of being returned.
  absl::StatusOr<Tally> Sum(const v1::TreeQuestion& question,
                            v1::Tally* packed = nullptr);
  // Returns the mean training loss once Sum has computed histograms.
  std::optional<double> loss() const { return loss_; }

  // Evaluates on the held-out rows, as Model::Evaluate does. There are no
  // examples before the first step, or with privacy.dp.
  EvalSums Evaluate(PredictionSink<float>* sink) const;

 private:
  struct Rows {
    Dataset<float> data;
    std::optional<BinnedRows> binned = {};
    std::vector<float> margins = {};            // The outputs of each row.
    std::vector<RowPartition> partitions = {};  // By output.
  };

  bool Apply(const std::string& step);
  bool Divide(const v1::TreeRound& round, Rows& rows) const;
  absl::StatusOr<Tally> CountRanges(const v1::TreeQuestion::Ranges& ranges);
  void ComputePairs();
  absl::StatusOr<Tally> SumHistograms(const v1::TreeRound& round,
                                      v1::Tally* packed);
  absl::StatusOr<Tally> SumLeaves();

  const TreeSettings settings_;
  const bool measures_;
  Rows train_;
  Rows held_out_;
  std::vector<float> weights_;  // Of the training rows, if they are weighted.
  ExactSum total_weight_;
  std::vector<std::string> digests_ = {""};  // After 0, 1, ... steps.
  v1::TreeStart start_;
  std::optional<SortedFeatures> sorted_;  // While the bins are being found.
  // The training rows' derivatives at their margins, output by output.
  std::vector<GradientPair> pairs_;
  std::vector<uint64_t> zeros_;  // Room for a histogram, which packing clears.
  std::optional<double> loss_;   // Set if `pairs_` is up to date.
  std::vector<double> shares_;  // With persons: 1 / the rows of a row's person.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TREES_MODEL_TREE_SITE_H_
