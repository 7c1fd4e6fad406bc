#include "client/gossip/machine/staging_buffer.h"

#include <limits>

#include "absl/strings/str_cat.h"

namespace parley::gossip_parts {
namespace {

// The ω of all peers add up to their number. One that is given away in every
// round and gets nothing back may approach 0, but 1/ω has to be finite.
bool IsValidOmega(double weight) {
  return weight == 0 ||
         (weight >= std::numeric_limits<double>::min() && weight < 1e12);
}

}  // namespace

void StagingBuffer::Request(int peer, const v1::PeerStep& step, double weight) {
  busy_ = true;
  armed_link_ = links_.Get(peer).link;
  step_ = step;
  begun_ = false;
  context_.Emit(gossip_effect::Arm{armed_link_, peer, step, weight});
  links_.Send(peer, ReadyMessage(step));
}

bool StagingBuffer::Expects(int peer, const v1::PeerStep& step) const {
  return links_.Get(peer).link == armed_link_ && SameStep(step, step_) &&
         !begun_;
}

void StagingBuffer::OnBegin(int peer, const v1::PeerBegin& begin,
                            bool expected) {
  const auto reject = [&](const auto&... why) {
    links_.Close(peer, absl::StrCat("protocol error (is the other side a "
                                    "different Parley version?): ",
                                    why...));
  };
  if (!expected) {
    return reject("received an unexpected model for round ",
                  begin.step().round());
  }
  const double omega = begin.weight();
  if (context_.options.flows ? !IsValidOmega(omega) : omega != 1) {
    return reject("received a model with invalid averaging weight ", omega);
  }
  const double scale = begin.scale() == 0 ? 1 : begin.scale();
  if (!(scale >= 1 && scale <= MaxScale(peer))) {
    return reject("the neighbour sent ", scale,
                  " times the averaging weight that the topology specifies");
  }
  begun_ = true;
  omega_ = omega;
  scale_ = scale;
}

// A sender k can scale its flows by at most 1/(1 − W_kk).
double StagingBuffer::MaxScale(int peer) const {
  if (!context_.options.flows) return 1;
  // The sender may have added the weights in another order.
  constexpr double kRounding = 1e-9;
  const Schedule& schedule = context_.epoch.plan().schedule();
  double given = 0;
  for (const PeerWeight& w : schedule.Row(context_.round() - 1, peer).out) {
    if (w.peer != peer) given += w.weight;
  }
  given *= schedule.ConsensusStep(context_.round() - 1);
  return given > 0 ? (1 + kRounding) / given : 1;
}

bool StagingBuffer::OnPayloadEnded(uint64_t link) {
  if (link != armed_link_ || !begun_) return false;
  Disarm();
  return true;
}

bool StagingBuffer::OnLinkLost(uint64_t link) {
  if (link != armed_link_) return false;
  Disarm();
  busy_ = false;
  return true;
}

}  // namespace parley::gossip_parts
