#include "common/report/gossip_watch.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/map_lookup.h"
#include "common/model/shared_loss.h"
#include "common/report/conservation.h"
#include "common/report/noised_scores.h"
#include "common/wire/peer_metric_names.h"

namespace parley {

GossipWatch::GossipWatch(const v1::RunConfig& config)
    : warns_of_sizes_(
          config.has_gossip() && !config.gossip().has_clipped_gossip() &&
          config.gossip().weights() == v1::Gossip::WEIGHTS_UNSPECIFIED) {}

std::optional<std::string> GossipWatch::Add(const RoundReport& report) {
  ++rounds_;
  is_unscored_ = report.metrics.contains(kDpUnscored);
  if (const auto mass = FindValue(report.metrics, kMass);
      mass && report.asked.size() > 1 &&
      report.counted.size() == report.asked.size()) {
    mean_weight_ =
        (*mass + FindValue(report.metrics, kMassInFlight).value_or(0)) /
        static_cast<double>(report.asked.size());
  }
  exhausted_ += report.metrics.contains(kDpExhausted);
  is_too_noisy_ = is_too_noisy_ || report.metrics.contains(kDpTooNoisy);
  late_ += report.metrics.contains(kFinishedPeers);
  cut_off_ += FindValue(report.metrics, kLostEdges).value_or(0) > 0;
  if (const double rows = FindValue(report.metrics, kPeerRows).value_or(0);
      rows > 0 && report.counted.size() >= counted_.size()) {
    // With class weights, the count depends on the round's batches.
    if (rows != rows_ && !report.metrics.contains(kRowWeight) &&
        std::ranges::is_permutation(report.counted, counted_)) {
      ++changes_;
      change_ = absl::StrFormat(
          "the number of training rows changed from %.0f to %.0f in round %d, "
          "but the report's row counts and the preparation are from the start",
          rows_, rows, report.round);
    }
    counted_ = report.counted;
    rows_ = rows;
  }
  const std::optional<double> ratio = FindValue(report.metrics, kRowsRatio);
  if (!ratio || !std::exchange(warns_of_sizes_, false)) return std::nullopt;
  unequal_sizes_ = absl::StrFormat(
      "the largest peer has %.1f times the rows of the smallest, but all peers "
      "count equally, so the model is not that of the pooled rows; set "
      "gossip.weights to ROWS, or to EQUAL if that is intended",
      *ratio);
  return unequal_sizes_;
}

void GossipWatch::AppendWarnings(Warnings* warnings) const {
  const auto warn = [warnings](const char* code, const auto&... parts) {
    warnings->push_back(PublicWarning(code, "", parts...));
  };
  if (unequal_sizes_) warn("unequal_sizes", *unequal_sizes_);
  // A trainer that reports the rows of its batches changes them all the time.
  if (changes_ > 0 && changes_ <= std::ssize(counted_))
    warn("rows_changed", change_);
  if (is_too_noisy_) warn("too_noisy", kTooNoisy);
  if (is_unscored_)
    warn("not_evaluated",
         "the final model has no held-out score, and any that is shown is from "
         "an earlier round; a stop or a restart may have used up the "
         "evaluations of privacy.dp");
  if (exhausted_ > 0) {
    warn("budget_spent", "in ", exhausted_,
         " of the rounds, some peers only mixed, because rounds "
         "that they repeated "
         "after a restart had used up their privacy budget");
  }
  // Peers hold the model times that weight, which may underflow.
  if (mean_weight_ < 1e-25)
    warn("lost_precision",
         "so many peers have been replaced that almost no push-sum weight is "
         "left, and the model has lost precision; use d_sgd on an undirected "
         "graph");
  if (cut_off_ > 0) {
    warn("missed_exchanges", "an exchange with a neighbour failed in ",
         cut_off_, " of ", rounds_,
         " rounds, so the model may lack that peer's data from them");
  }
  if (10 * late_ > rounds_) {
    warn("slow_peers", "the slowest peer took ", late_, " of its ", rounds_,
         " steps after another had finished; if their data differ, the model "
         "leans towards the slower peers, which a synchronous algorithm "
         "avoids");
  }
}

}  // namespace parley
