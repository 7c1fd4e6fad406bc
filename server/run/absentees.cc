#include "server/run/absentees.h"

#include <algorithm>
#include <map>

namespace parley {

void Absentees::Add(const std::string& client, absl::Time now) {
  since_[client] = now;
  if (since_.size() < clean_at_) return;
  std::erase_if(since_, [now](const auto& entry) {
    return entry.second + kRemembered < now;
  });
  clean_at_ = std::max<size_t>(64, 2 * since_.size());
}

std::set<std::string> Absentees::Names(absl::Time now) const {
  std::set<std::string> names;
  for (const auto& [client, since] : since_) {
    if (since + kRemembered >= now) names.insert(client);
  }
  return names;
}

}  // namespace parley
