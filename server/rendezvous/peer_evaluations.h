// What the peers of a gossip run found of their own models, together.
#ifndef PARLEY_SERVER_RENDEZVOUS_PEER_EVALUATIONS_H_
#define PARLEY_SERVER_RENDEZVOUS_PEER_EVALUATIONS_H_

#include <google/protobuf/map.h>

#include <string>
#include <vector>

#include "common/report/round_report.h"
#include "server/aggregators/held_out_measures.h"

namespace parley {

// Not thread-safe.
class PeerEvaluations {
 public:
  using Numbers = google::protobuf::Map<std::string, double>;

  // On data.test, and on so many held-out rows of its own; empty: on none.
  void Add(const std::string& peer, const Numbers& test_set,
           const Numbers& held_out, double rows);

  // RoundReport::peers, held_out and evaluations, where there are any.
  // `measures`: of all held-out rows.
  void WriteTo(const HeldOutMeasures& measures, RoundReport* report) &&;

 private:
  std::vector<ClientEvaluation> test_set_, held_out_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_PEER_EVALUATIONS_H_
