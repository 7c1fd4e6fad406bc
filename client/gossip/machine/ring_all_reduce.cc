#include "client/gossip/machine/ring_all_reduce.h"

namespace parley::gossip_parts {

bool RingAllReduce::Advance() {
  const int from = context_.epoch.predecessor();
  const int to = context_.epoch.successor();
  const Neighbour& predecessor = links_.Get(from);
  const Neighbour& successor = links_.Get(to);
  if (in_ == Incoming::kFolding && !staging_.busy()) {
    in_ = Incoming::kWaiting;
    ++in_step_;
  }
  if (in_ == Incoming::kWaiting && in_step_ < steps_ && predecessor.up &&
      !staging_.busy()) {
    in_ = Incoming::kMoving;
    staging_.Request(from, context_.StepOf(use_, in_step_));
  }
  // Each step sends the segment that the step before it received.
  if (out_step_ < steps_ && out_step_ <= in_step_ &&
      successor.IsReadyFor(context_.StepOf(use_, out_step_))) {
    links_.ClearRequest(to);
    context_.Emit(gossip_effect::SendPayload{
        successor.link, to, context_.StepOf(use_, out_step_++)});
  }
  return finished() && has_token_ && successor.up;
}

void RingAllReduce::OnPayload(int peer) {
  in_ = Incoming::kFolding;
  context_.Emit(
      gossip_effect::Fold{peer, staging_.step(), 1, staging_.omega()});
}

void RingAllReduce::Abandon(absl::string_view why) {
  if (in_ == Incoming::kMoving && staging_.armed_link() != 0) {
    links_.Close(context_.epoch.predecessor(), why);
  }
  if (out_step_ > 0 && out_step_ < steps_) {
    links_.Close(context_.epoch.successor(), why);
  }
}

}  // namespace parley::gossip_parts
