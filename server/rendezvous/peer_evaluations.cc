#include "server/rendezvous/peer_evaluations.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "common/model/shared_loss.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_watch.h"
#include "common/wire/peer_metric_names.h"

namespace parley {

void PeerEvaluations::Add(const std::string& peer, const Numbers& test_set,
                          const Numbers& held_out, double rows) {
  const auto add = [&](const Numbers& numbers, double examples,
                       std::vector<ClientEvaluation>& to) {
    if (numbers.empty()) return;
    to.push_back(
        EvaluationBy(peer, examples, {numbers.begin(), numbers.end()}));
  };
  add(test_set, 1, test_set_);  // all on the same rows: they count alike
  add(held_out, rows, held_out_);
}

void PeerEvaluations::AddFinalLoss(const std::map<std::string, double>& means,
                                   double rows) {
  lacks_final_loss_ =
      lacks_final_loss_ || !(rows > 0) || !means.contains(kFinalLoss);
  for (const auto& [name, mean] : means) final_sums_[name] += rows * mean;
  final_rows_ += rows;
}

void PeerEvaluations::WriteTo(const HeldOutMeasures& measures,
                              RoundReport* report) && {
  if (final_rows_ > 0 && !lacks_final_loss_) {
    for (auto& [name, sum] : final_sums_) sum /= final_rows_;
    for (const auto& [name, value] : FinalMetricsOf(final_sums_)) {
      report->metrics[name] = value;
    }
  }
  if (test_set_.empty() && held_out_.empty()) return;
  report->peers = MeanOf(test_set_);
  report->held_out = MeanOf(held_out_);
  if (auto& means = report->held_out.measures; means.contains(kDpCounts[0]))
    means[kDpEvaluators] = static_cast<double>(held_out_.size());
  for (const auto& [name, value] : measures.Numbers()) {
    if (name != "accuracy") report->held_out.measures[name] = value;
  }
  report->held_out.confusion = measures.confusion();
  report->evaluations = std::move(test_set_.empty() ? held_out_ : test_set_);
  if (report->evaluations.size() > kMaxEvaluations) {
    report->evaluations.resize(kMaxEvaluations);
  }
}

double WeightOfMetric(const std::string& name, v1::Gossip::Weights weights,
                      double rows) {
  const bool is_loss =
      name == "loss" || name == kFirstLoss || name == kStartLoss;
  return is_loss && weights == v1::Gossip::ROWS ? std::max(rows, 1.0) : 1;
}

void NoteUnequalRows(std::vector<double> rows, RoundReport* report) {
  // A peer that has just joined has not trained yet.
  const size_t idle =
      std::erase_if(rows, [](double count) { return count < 1; });
  if (rows.empty()) return;
  if (idle == 0)
    report->metrics[kPeerRows] = std::reduce(rows.begin(), rows.end());
  const auto [fewest, most] = std::ranges::minmax(rows);
  if (most >= kUnequalRows * fewest)
    report->metrics[kRowsRatio] = most / fewest;
}

}  // namespace parley
