// Looks up optional values in maps.
#ifndef PARLEY_COMMON_BASE_MAP_LOOKUP_H_
#define PARLEY_COMMON_BASE_MAP_LOOKUP_H_

#include <optional>

namespace parley {

// Returns a copy of the value for `key`, or nothing if there is none.
template <typename Map>
std::optional<typename Map::mapped_type> FindValue(
    const Map& map, const typename Map::key_type& key) {
  const auto found = map.find(key);
  if (found == map.end()) return std::nullopt;
  return found->second;
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_MAP_LOOKUP_H_
