// Which clients of a secure sum share masks, and how many of them it takes to
// recover a secret.
#ifndef PARLEY_COMMON_PRIVACY_SUM_GRAPH_H_
#define PARLEY_COMMON_PRIVACY_SUM_GRAPH_H_

#include <cstdint>
#include <string>
#include <vector>

#include "parley/v1/privacy.pb.h"

namespace parley {

// With fewer clients, each could subtract its own part from the sum.
inline constexpr int32_t kMinSumClients = 3;
// Up to this many clients are all neighbours (Bonawitz et al. 2017). More form
// a ring in which each has its nearest ones as neighbours (Bell et al. 2020).
inline constexpr int32_t kMaxCompleteClients = 100;
inline constexpr int32_t kMaxSumClients = 1'000'000;

struct SumGraph {
  // `size` is from kMinSumClients to kMaxSumClients.
  static SumGraph Of(int32_t size);
  // The same, with the threshold raised to what the roster's members require.
  // It ignores a member that requires more clients than there are.
  static SumGraph Of(const v1::Roster& roster);

  bool complete() const { return degree == size - 1; }
  // Returns a member and its neighbours, in ascending order.
  std::vector<uint32_t> Around(uint32_t member) const;

  int32_t size = 0;
  int32_t degree = 0;     // The neighbours of each member.
  int32_t threshold = 0;  // The shares that recover a secret.
  int32_t survivors = 0;  // The fewest members in a sum that may be opened.
};

// Returns Roster.id, given a roster with all of its members.
std::string RosterId(const v1::Roster& roster);

// Returns a digest of the names that does not depend on their order.
std::string NamesDigest(std::vector<std::string> names);

}  // namespace parley

#endif  // PARLEY_COMMON_PRIVACY_SUM_GRAPH_H_
