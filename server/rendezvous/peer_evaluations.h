// Combines the gossip peers' evaluations of their own models.
#ifndef PARLEY_SERVER_RENDEZVOUS_PEER_EVALUATIONS_H_
#define PARLEY_SERVER_RENDEZVOUS_PEER_EVALUATIONS_H_

#include <google/protobuf/map.h>

#include <map>
#include <string>
#include <vector>

#include "common/report/round_report.h"
#include "parley/v1/run.pb.h"
#include "server/aggregators/held_out_measures.h"

namespace parley {

// Not thread-safe.
class PeerEvaluations {
 public:
  using Numbers = google::protobuf::Map<std::string, double>;

  // Adds a peer's results on data.test and on its `rows` held-out rows. An
  // empty map means that the peer did not evaluate on that data.
  void Add(const std::string& peer, const Numbers& test_set,
           const Numbers& held_out, double rows);

  // Adds the final model's means over a peer's training rows. Without rows, the
  // peer has not told its loss, and the run then has no kFinalLoss.
  void AddFinalLoss(const std::map<std::string, double>& means, double rows);

  // Sets the report's peers, held_out and evaluations, unless nothing was
  // added, and its kFinalLoss. `measures` covers the held-out rows of all
  // peers.
  void WriteTo(const HeldOutMeasures& measures, RoundReport* report) &&;

 private:
  std::vector<ClientEvaluation> test_set_, held_out_;
  std::map<std::string, double> final_sums_;
  double final_rows_ = 0;
  bool lacks_final_loss_ = false;
};

// Returns a peer's weight in the mean of a training metric. In a loss, it
// counts as it does in the run's objective.
double WeightOfMetric(const std::string& name, v1::Gossip::Weights weights,
                      double rows);

// Sets kRowsRatio if the peers' `rows` call for it. Peers without any are left
// out.
void NoteUnequalRows(std::vector<double> rows, RoundReport* report);

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_PEER_EVALUATIONS_H_
