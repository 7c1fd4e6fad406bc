// Fetches a gossip run's result from a peer, for gossip.send_result.
#ifndef PARLEY_SERVER_RENDEZVOUS_RESULT_COLLECTOR_H_
#define PARLEY_SERVER_RENDEZVOUS_RESULT_COLLECTOR_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "absl/time/time.h"
#include "common/wire/checksum.h"
#include "server/registry/registry.h"
#include "server/rendezvous/peer_table.h"
#include "server/rendezvous/rendezvous_events.h"
#include "server/run/outbox.h"
#include "server/run/reception.h"

namespace parley {

// Asks one peer that is done for the final average, piece by piece over its
// session, and then for any best model. Each must have the hash that was
// reported for it. If a peer fails, the next one is asked. A pure part of the
// rendezvous machine, whose other parts it borrows.
class ResultCollector {
 public:
  static constexpr absl::Duration kPatience = absl::Minutes(1);  // For a piece.

  ResultCollector(uint64_t model_bytes, const PeerTable* peers,
                  Registry* registry, Reception* reception,
                  EffectOutbox<RendezvousEffect>* out)
      : model_bytes_(model_bytes),
        peers_(*peers),
        registry_(*registry),
        reception_(*reception),
        out_(*out) {}

  // Returns true once there is nothing more to fetch. `last_round` is that of
  // the final average.
  bool Advance(int64_t last_round);
  // Forgets all progress, because the peers have gone back to a checkpoint.
  void Restart();
  void OnPiece(const std::string& peer, const v1::ResultPiece& piece);
  absl::Time wake_at() const { return deadline_; }

  // Returns a clause on what could not be fetched, or an empty string.
  std::string Missing() const;

 private:
  enum class Stage { kAverage, kBest, kOver };

  bool Holds(const PeerEntry& entry) const;
  void Request(const Client& client);
  void DropSource();

  ChecksumStream checksum_;
  const uint64_t model_bytes_;
  const PeerTable& peers_;
  Registry& registry_;
  Reception& reception_;
  EffectOutbox<RendezvousEffect>& out_;

  Stage stage_ = Stage::kAverage;
  const char* missing_ = nullptr;
  int64_t last_round_ = 0;
  std::string source_;     // Empty between sources.
  SessionId session_ = 0;  // That has the latest request.
  uint64_t offset_ = 0;
  absl::Time deadline_ = absl::InfiniteFuture();
  std::set<std::string> failed_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RESULT_COLLECTOR_H_
