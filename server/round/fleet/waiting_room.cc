#include "server/round/fleet/waiting_room.h"

#include <algorithm>
#include <cmath>

namespace parley {

std::optional<SessionId> WaitingRoom::Enter(SessionId session,
                                            const v1::Register& hello,
                                            int64_t rounds,
                                            absl::Duration absence) {
  const double weight = std::max(absl::ToDoubleSeconds(absence), 1e-3);
  Claim claim = {rounds, -std::log1p(-draw_.Uniform()) / weight, session};
  std::optional<SessionId> displaced;
  if (const auto same = sessions_.find(hello.name()); same != sessions_.end()) {
    displaced = same->second;
    claim = {rounds, std::get<double>(claims_.at(*displaced)), session};
  } else if (size() >= capacity_) {
    if (claim > devices_.rbegin()->first) return session;
    displaced = devices_.rbegin()->second.session;
  }
  if (displaced) Remove(*displaced);
  devices_[claim] = {session, hello};
  claims_[session] = claim;
  sessions_[hello.name()] = session;
  return displaced;
}

WaitingRoom::Device WaitingRoom::TakeFirst() {
  Device first = devices_.begin()->second;
  Remove(first.session);
  return first;
}

const WaitingRoom::Device* WaitingRoom::Find(const std::string& name) const {
  const auto it = sessions_.find(name);
  return it == sessions_.end() ? nullptr : &devices_.at(claims_.at(it->second));
}

bool WaitingRoom::Remove(SessionId session) {
  const auto claim = claims_.extract(session);
  if (claim.empty()) return false;
  sessions_.erase(devices_.extract(claim.mapped()).mapped().hello.name());
  return true;
}

}  // namespace parley
