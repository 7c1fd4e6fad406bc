// Decides when the peers of a gossip run go back to their checkpoints.
#ifndef PARLEY_SERVER_RENDEZVOUS_RESUME_PLANNER_H_
#define PARLEY_SERVER_RENDEZVOUS_RESUME_PLANNER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "parley/v1/run.pb.h"
#include "server/rendezvous/peer_table.h"

namespace parley {

// Returns how long a run waits for peers that may return with checkpoints.
absl::Duration ReturnTime(const v1::RunConfig& config);

// If a peer returns and all peers of some cut are present, they resume from it,
// which gives the bits of an undisturbed run. A cut with fewer peers than the
// run needs, which a stop can leave, does not count. If no peer has the model
// in memory and no cut is whole, those that have returned resume from the best
// one, and the rest copy their models. In all other cases a peer that returns
// joins, which is EpochKeeper's concern. Peers that all keep running go back
// too, if a round was spoiled. Pure; its caller changes the table.
class ResumePlanner {
 public:
  // Borrows both.
  ResumePlanner(const v1::RunConfig* config, const PeerTable* peers)
      : config_(*config), peers_(*peers) {}

  struct Plan {
    std::vector<PeerEntry> members;  // by index, with resumes_from
    v1::PeerCheckpoint cut;
    bool exact = false;
  };
  // A plan that is returned must be carried out.
  std::optional<Plan> Decide(int minimum, absl::Time now);
  // Returns the latest cut of all members, if they are present and can repeat
  // rounds. It must be carried out too.
  std::optional<Plan> PlanReturnOfAll();
  // Some peer has missed an exchange in `round` of the present epoch.
  void OnSpoiled(int64_t round, absl::Time now);
  // Returns whether Decide has yet to deal with such a round.
  bool will_repeat() const { return spoiled_.has_value(); }

  // When Decide may return something else although nothing has happened.
  absl::Time wake_at() const { return wake_at_; }
  // Why the peers that have returned cannot form the graph, or else empty.
  const std::string& obstacle() const { return obstacle_; }

 private:
  using Present = std::vector<const PeerEntry*>;
  struct Rollbacks {
    v1::PeerCheckpoint cut;
    int count = 0;
  };

  struct Spoiled {
    int64_t epoch;
    int64_t round;
    absl::Time due;  // By then, the peers have listed their latest checkpoints.
  };

  bool CanRepeatRounds() const;
  std::optional<Plan> DecideOnSpoiled(absl::Time now);
  std::optional<Plan> FindWholeCut(const Present& present, int minimum) const;
  // Counts a return to `cut` against `cause`, unless it has had its share.
  bool MayReturn(const std::string& cause, const v1::PeerCheckpoint& cut);
  bool AllowsRollback(const Plan& plan);
  std::optional<v1::PeerCheckpoint> FindBestCut(const Present& present) const;

  const v1::RunConfig& config_;
  const PeerTable& peers_;
  std::map<std::string, Rollbacks> rollbacks_;  // by the peer that caused them
  std::optional<Spoiled> spoiled_;
  int64_t lossy_epoch_ = -1;  // In which spoiled rounds are accepted.
  absl::Time enough_since_ = absl::InfiniteFuture();
  absl::Time wake_at_ = absl::InfiniteFuture();
  std::string obstacle_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RESUME_PLANNER_H_
