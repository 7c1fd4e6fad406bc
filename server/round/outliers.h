// Recognizes an update that is far beyond all others, as that of a site with
// unscaled or corrupt data is. It trusts the norms that clients state, so it
// guards against accidents and not against attacks.
#ifndef PARLEY_SERVER_ROUND_OUTLIERS_H_
#define PARLEY_SERVER_ROUND_OUTLIERS_H_

#include <algorithm>
#include <cstdint>

#include "parley/v1/coordinator.pb.h"

namespace parley {

inline constexpr int kOutlierFactor = 20;

// Sites whose rows are already fitted hardly move, so beside them any update
// looks large. Returns whether it is large for the model too, and for the run,
// in which the largest norm so far was `earlier`.
inline bool CouldRuinModel(const v1::UpdateReady& update, double earlier) {
  constexpr double kHarmlessShare = 0.1;
  return update.norm() > kHarmlessShare * update.model_norm() &&
         update.norm() > kOutlierFactor * earlier;
}

// Returns whether `other` shows that `update` is of a plausible size. An honest
// update may be large because it has more steps. It is harmless if it has few
// rows. So an outlier must be far larger in each of three respects.
inline bool VouchesFor(const v1::UpdateReady& other,
                       const v1::UpdateReady& update) {
  const auto steps = [](const v1::UpdateReady& one) {
    return static_cast<double>(std::max<int64_t>(1, one.local_steps()));
  };
  const double ratio = update.norm() / (kOutlierFactor * other.norm());
  // A client that states no norm, or has not moved, gives no scale.
  return !(other.norm() > 0) || !(ratio > 1) ||
         ratio <= steps(update) / steps(other) ||
         ratio <= other.weight() / update.weight();
}

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_OUTLIERS_H_
