// Gives a peer that joins a running run the model of a neighbour.
#ifndef PARLEY_CLIENT_GOSSIP_MACHINE_MODEL_COPIER_H_
#define PARLEY_CLIENT_GOSSIP_MACHINE_MODEL_COPIER_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/gossip/machine/context.h"
#include "client/gossip/machine/edge_round.h"
#include "client/gossip/machine/neighbour_links.h"
#include "client/gossip/machine/staging_buffer.h"

namespace parley::gossip_parts {

// A peer that joins or restarts needs a copy, unless the run uses flows, where
// it starts with zero weight instead. Any peer in a round serves copies.
class ModelCopier {
 public:
  ModelCopier(const Context* context, NeighbourLinks* links,
              StagingBuffer* staging)
      : context_(*context), links_(*links), staging_(*staging) {}

  // Returns whether this peer still lacks a model.
  bool needed() const { return needed_; }
  void OnRestart();

  // Starts the wait for a model, or starts it again.
  void Begin() { waiting_since_ = context_.now; }
  // Asks one neighbour after another. Returns Unavailable if no data has
  // arrived for the absence timeout. Requires needed().
  absl::Status Advance();
  absl::Time WakeAt() const;
  // Restarts the timeouts if the model is arriving over `link`.
  void OnActivity(uint64_t link);
  // Returns false if the staged model is no longer wanted.
  bool OnPayload();

  // Sends this peer's model to the neighbours that have requested it, except
  // over links that are carrying a payload of `edges`.
  void Serve(const EdgeRound& edges);

 private:
  const Context& context_;
  NeighbourLinks& links_;
  StagingBuffer& staging_;
  bool needed_ = context_.options.joins && !context_.options.flows;
  absl::Time waiting_since_;
  int source_ = -1;  // the neighbour that was asked last
  absl::Time source_idle_since_;
};

}  // namespace parley::gossip_parts

#endif  // PARLEY_CLIENT_GOSSIP_MACHINE_MODEL_COPIER_H_
