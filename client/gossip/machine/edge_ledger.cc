#include "client/gossip/machine/edge_ledger.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace parley::gossip_parts {

int64_t EdgeLedger::committed(int peer) const {
  const auto it = records_.find(peer);
  return it == records_.end() ? 0 : it->second.committed;
}

std::optional<int64_t> EdgeLedger::doubt(int peer) const {
  const auto it = records_.find(peer);
  if (it == records_.end() || !it->second.doubt) return std::nullopt;
  return it->second.doubt->step.round();
}

bool EdgeLedger::HasDoubts() const {
  return absl::c_any_of(records_, [](const auto& entry) {
    return entry.second.doubt.has_value();
  });
}

bool EdgeLedger::HasHistory(int peer) const {
  const auto it = records_.find(peer);
  return it != records_.end() && (it->second.doubt || it->second.decided > 0);
}

void EdgeLedger::Decide(int peer, bool committed) {
  Record& record = records_[peer];
  record.decided = context_.round();
  if (committed) record.committed = context_.round();
}

void EdgeLedger::EnterDoubt(int peer, double weight) {
  records_[peer].doubt = Doubt{context_.EdgeStep()};
  context_.Emit(gossip_effect::KeepDoubt{peer, context_.EdgeStep(), weight});
}

void EdgeLedger::OnLinkUp(int peer, bool restarted) {
  if (restarted && doubt(peer)) {
    context_.Log(
        LogLevel::kWarning,
        absl::StrCat(
            context_.NameOf(peer),
            " restarted before confirming the model exchange of round ",
            *doubt(peer),
            "; training continues, but only one of the two peers may "
            "have applied that exchange"));
    WriteOff(peer);
  }
  if (links_.Get(peer).optional) return;
  const Record& record = records_[peer];
  // In an earlier epoch, this peer may have been the one that decided.
  if (context_.options.flows || DecidesExchange(peer) || record.decided > 0) {
    links_.Send(peer, SettleMessage(context_.edge_use(), record.committed,
                                    record.decided));
  }
}

void EdgeLedger::OnSettle(int peer, const v1::PeerSettle& settle) {
  const std::optional<int64_t> round = doubt(peer);
  if (!round || settle.use() != context_.edge_use()) return;
  if (*round > settle.decided()) {
    return links_.Close(
        peer, absl::StrCat(
                  "will reconnect, because the neighbour has not yet confirmed "
                  "or cancelled the interrupted model exchange of round ",
                  *round));
  }
  Resolve(peer, *round == settle.committed());
}

bool EdgeLedger::OnDecision(int peer, const v1::PeerDecision& decision) {
  if (doubt(peer) != decision.step().round()) return false;
  Resolve(peer, decision.committed());
  return true;
}

bool EdgeLedger::WriteOff(int peer) {
  if (!doubt(peer)) return false;
  Resolve(peer, /*committed=*/context_.options.flows);
  return true;
}

void EdgeLedger::Resolve(int peer, bool committed) {
  Record& record = records_[peer];
  record.doubt->outcome = committed;
  record.resolved.push_back(*std::exchange(record.doubt, std::nullopt));
}

void EdgeLedger::ApplySettlements(bool discard) {
  for (auto& [peer, record] : records_) {
    for (const Doubt& doubt : std::exchange(record.resolved, {})) {
      if (!discard) context_.Emit(doubt.Settlement(peer, context_.round()));
    }
  }
}

void EdgeLedger::Renumber(const std::vector<int>& index) {
  for (auto& [peer, record] : std::exchange(records_, {})) {
    if (index[peer] >= 0) records_[index[peer]] = std::move(record);
  }
}

}  // namespace parley::gossip_parts
