// Lets a coordinator notice that sites send identical updates.
#ifndef PARLEY_COMMON_WIRE_FINGERPRINT_H_
#define PARLEY_COMMON_WIRE_FINGERPRINT_H_

#include <algorithm>
#include <cstdint>

#include "common/base/warning.h"
#include "common/model/parameters.h"

namespace parley {

inline Warning IdenticalUpdates() {
  return PublicWarning(
      "identical_updates", "",
      "updates were identical to another site's, so they probably come from "
      "the "
      "same data and add nothing; give each site its own data, or its own part "
      "and seed");
}

// The rounds 1, 2, 4, 8 and every 16th, which cost little.
inline bool HasFingerprints(int64_t round) {
  return round % 16 == 0 || 16 % round == 0;
}

// Returns the update's hash in those rounds. Returns 0 in other rounds, and for
// an update that changes nothing.
inline uint64_t FingerprintOf(int64_t round, const ParameterVector& update) {
  return HasFingerprints(round) &&
                 std::any_of(update.data(), update.data() + update.bytes(),
                             [](char byte) { return byte != 0; })
             ? update.Hash()
             : 0;
}

// In those rounds, a gossip peer reports this metric if its steps have changed
// nothing. The run has it if all peers do.
inline constexpr char kUnchanged[] = "unchanged";
inline constexpr char kHasNotChanged[] =
    "training has not changed the model; check the step size, and that the "
    "clients return their trained parameters";

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_FINGERPRINT_H_
