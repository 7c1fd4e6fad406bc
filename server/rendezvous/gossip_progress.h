// What people are told of a gossip run: its status, and whom it waits for.
#ifndef PARLEY_SERVER_RENDEZVOUS_GOSSIP_PROGRESS_H_
#define PARLEY_SERVER_RENDEZVOUS_GOSSIP_PROGRESS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "common/report/round_report.h"
#include "parley/v1/admin.pb.h"
#include "server/rendezvous/gossip_figures.h"
#include "server/rendezvous/peer_table.h"
#include "server/rendezvous/round_ledger.h"

namespace parley {

// State and reason.
using RunEnd = std::pair<v1::RunState, std::string>;

// Borrows both. Not thread-safe.
class GossipProgress {
 public:
  // `wanted`: whom the run asks for, as WantedText says it.
  GossipProgress(std::string run, int64_t rounds, std::string wanted,
                 const PeerTable* peers, const RoundLedger* ledger)
      : run_(std::move(run)),
        rounds_(rounds),
        wanted_(std::move(wanted)),
        peers_(*peers),
        ledger_(*ledger) {}

  // A round was told.
  void Take(const RoundReport& report) { figures_.Take(report); }
  // Records a peer's notice of a problem, or removes it if `text` is empty.
  void SetProblem(const std::string& name, std::string text);

  // `registered` clients have a lease.
  v1::RunStatus Status(const std::optional<RunEnd>& end,
                       size_t registered) const;
  std::string WaitsFor(size_t registered) const;

 private:
  void DescribePeers(v1::RunStatus* status) const;
  std::string FirstProblem() const;  // Returns the first of the notices.

  const std::string run_;
  const int64_t rounds_;
  const std::string wanted_;
  const PeerTable& peers_;
  const RoundLedger& ledger_;

  GossipFigures figures_;
  std::map<std::string, std::string> problems_;  // notices, by peer
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_GOSSIP_PROGRESS_H_
