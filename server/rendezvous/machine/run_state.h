// What the parts of the rendezvous machine share.
#ifndef PARLEY_SERVER_RENDEZVOUS_MACHINE_RUN_STATE_H_
#define PARLEY_SERVER_RENDEZVOUS_MACHINE_RUN_STATE_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "server/registry/registry.h"
#include "server/rendezvous/gossip_progress.h"
#include "server/rendezvous/peer_table.h"
#include "server/rendezvous/rendezvous_machine.h"
#include "server/rendezvous/round_ledger.h"
#include "server/run/outbox.h"
#include "server/run/progress_watch.h"
#include "server/run/reception.h"
#include "server/run/step_watch.h"

namespace parley::rendezvous_parts {

// The machine owns it, and each part borrows it. Parts change `peers` and
// `pause` freely; MembershipPublisher alone tells anybody of the result.
struct RunState {
  explicit RunState(RendezvousMachineOptions machine_options);

  const v1::RunConfig& config() const { return options.config; }
  absl::Time now() const { return out.now; }
  // Returns whether the peers exchange in pairs, and so share no rounds.
  bool has_pairs() const { return config().gossip().has_ad_psgd(); }
  v1::PeerSettings Settings() const;
  // Returns the minimum of Settings as it is without a stop.
  int MinimumToTrain() const;
  int64_t LastRound() const;
  // Returns the last round that all finished peers have completed. A stop can
  // reach them after they have begun a round beyond LastRound.
  int64_t CompletedRound() const;
  // Returns the median of the rounds that the present peers have reported, so
  // that neither a late report nor an exaggerated one moves anybody.
  int64_t LatestRound() const;
  // Returns whether the run waits for peers only until a known time.
  bool HasTimedPause() const { return pause_ends != absl::InfiniteFuture(); }
  // Makes the run end after `round`, or after all rounds if that is 0.
  void EndAfter(int64_t round, std::string reason = "", bool stopped = false);
  void RestartLedger(int64_t told_rounds);
  // Warns that a peer has lost work, and keeps that for the run's result.
  void NoteRestart(const std::string& name, int64_t round,
                   const std::string& source);

  const RendezvousMachineOptions options;
  const int64_t rounds = config().stop().rounds();
  Registry registry;
  EffectOutbox<RendezvousEffect> out{options.run, options.term};
  Reception reception;
  PeerTable peers;
  RoundLedger ledger{{}, rounds, options.told_rounds};
  GossipProgress progress;
  StepWatch steps{config()};
  ProgressWatch watch{config()};

  std::string pause;  // Why the peers must not train, or empty if they may.
  absl::Time pause_ends = absl::InfiniteFuture();
  std::set<std::string> diverged;  // The peers that have left for that reason.
  // Whether this coordinator has been asked to stop the run. The journal may
  // also hold a stop that the previous one did not complete.
  bool asked_to_stop = false;
  std::optional<RunEnd> end;
};

}  // namespace parley::rendezvous_parts

#endif  // PARLEY_SERVER_RENDEZVOUS_MACHINE_RUN_STATE_H_
