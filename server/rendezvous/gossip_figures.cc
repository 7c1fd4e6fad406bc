#include "server/rendezvous/gossip_figures.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/map_lookup.h"
#include "common/model/shared_loss.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_facts.h"
#include "common/report/run_status.h"

namespace parley {
namespace {

// How far apart the peers' own models are on data.test; empty: one alone.
std::string SpreadOf(const RoundReport& report) {
  const auto range = [&](auto member) {
    std::vector<double> values;
    for (const ClientEvaluation& evaluation : report.evaluations) {
      if (evaluation.*member) values.push_back(*(evaluation.*member));
    }
    std::sort(values.begin(), values.end());
    return values;
  };
  const auto accuracies = range(&ClientEvaluation::accuracy);
  if (accuracies.size() > 1) {
    return absl::StrFormat("peers' accuracy ranges from %.1f to %.1f %%",
                           100 * accuracies.front(), 100 * accuracies.back());
  }
  const auto losses = range(&ClientEvaluation::loss);
  if (losses.size() < 2) return "";
  return absl::StrFormat("peers' loss ranges from %.4g to %.4g", losses.front(),
                         losses.back());
}

std::string CaptionOf(const RoundReport& report) {
  const std::string spread = SpreadOf(report);
  return absl::StrCat(ScoresAverage(report)
                          ? "scores of the average"
                          : "mean scores of the peers' own models",
                      spread.empty() ? "" : "; ", spread);
}

}  // namespace

void GossipFigures::Take(const RoundReport& report) {
  // Of the local steps until something was evaluated.
  if (report.train_loss) loss_ = report.train_loss;
  final_loss_ = FindValue(report.metrics, kFinalLoss);
  for (const EvaluationReport* found :
       {&report.held_out, &report.peers, &report.test_set}) {
    for (const auto& [name, value] : NumbersOf(*found)) found_[name] = value;
  }
  if (!report.quality().empty()) caption_ = CaptionOf(report);
  if (const auto distance = FindValue(report.metrics, kConsensusDistance))
    distance_ = distance;
  if (const auto shrunk = FindValue(report.metrics, kContraction);
      shrunk && *shrunk > 0) {
    log_contraction_ += std::log(*shrunk);
    ++contractions_;
    if (const auto rho = FindValue(report.metrics, kRho)) {
      log_rho_ += std::log(*rho);
      ++rhos_;
    }
  }
  epsilon_ = std::max(epsilon_, report.epsilon);
  bytes_up_ += report.bytes_up;
  bytes_down_ += report.bytes_down;
}

void GossipFigures::WriteTo(v1::RunStatus* status) const {
  if (loss_ && !found_.contains("loss")) {
    (*status->mutable_measures())[kLocalLoss] = *loss_;
  }
  if (epsilon_) status->set_epsilon(*epsilon_);
  SetEvaluation(EvaluationOf(found_), status);
  if (final_loss_) status->set_loss(*final_loss_);
  if (distance_) status->set_consensus_distance(*distance_);
  if (contractions_ > 0) {
    status->set_contraction(
        std::exp(log_contraction_ / static_cast<double>(contractions_)));
    if (rhos_ == contractions_) {
      status->set_expected_contraction(
          std::exp(log_rho_ / static_cast<double>(rhos_)));
    }
  }
  status->set_bytes_up(bytes_up_);
  status->set_bytes_down(bytes_down_);
}

}  // namespace parley
