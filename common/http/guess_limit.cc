#include "common/http/guess_limit.h"

#include <arpa/inet.h>

#include <algorithm>

namespace parley {
namespace {

std::string WhoHas(const std::string& address) {
  in6_addr v6;
  if (inet_pton(AF_INET6, address.c_str(), &v6) != 1 ||
      IN6_IS_ADDR_V4MAPPED(&v6)) {
    return address;
  }
  return std::string(reinterpret_cast<const char*>(v6.s6_addr), 8);
}

}  // namespace

absl::Duration GuessLimit::WaitOf(const std::string& address,
                                  absl::Time now) const {
  const auto it = wrong_.find(WhoHas(address));
  if (it == wrong_.end() || it->second.count < kMostGuesses) {
    return absl::ZeroDuration();
  }
  return std::max(it->second.since + kWindow - now, absl::ZeroDuration());
}

void GuessLimit::AddWrong(const std::string& address, absl::Time now) {
  const std::string who = WhoHas(address);
  if (wrong_.size() >= kMostAddresses && wrong_.count(who) == 0) {
    wrong_.erase(std::min_element(wrong_.begin(), wrong_.end(),
                                  [](const auto& a, const auto& b) {
                                    return a.second.since < b.second.since;
                                  }));
  }
  Guesses& guesses = wrong_[who];
  if (guesses.count == 0 || now >= guesses.since + kWindow) {
    guesses = {.since = now};
  }
  ++guesses.count;
}

}  // namespace parley
