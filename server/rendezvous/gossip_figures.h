// The numbers in a gossip run's status, for the coordinator and the simulator.
#ifndef PARLEY_SERVER_RENDEZVOUS_GOSSIP_FIGURES_H_
#define PARLEY_SERVER_RENDEZVOUS_GOSSIP_FIGURES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "common/report/round_report.h"
#include "parley/v1/admin.pb.h"

namespace parley {

// Takes a run's rounds in order. Thread-compatible.
class GossipFigures {
 public:
  void Take(const RoundReport& report);
  // Sets the scores, the consensus, the contraction and the traffic.
  void WriteTo(v1::RunStatus* status) const;
  // Says whose model the scores describe, and how far apart the peers' are.
  const std::string& caption() const { return caption_; }

 private:
  std::optional<double> loss_;  // of the local steps, until one is evaluated
  std::map<std::string, double> found_;  // by the latest evaluations
  std::optional<double> final_loss_, distance_, epsilon_;
  std::string caption_;
  double log_contraction_ = 0;  // summed up over `contractions_` rounds
  int64_t contractions_ = 0;
  double log_rho_ = 0;  // the same, of ρ
  int64_t rhos_ = 0;    // of those rounds had one
  uint64_t bytes_up_ = 0, bytes_down_ = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_GOSSIP_FIGURES_H_
