#include "common/features/client_state.h"

#include "common/features/descriptors/feature.h"

namespace parley {

bool KeepsClientState(const v1::RunConfig& config) {
  for (const features::Feature& feature : features::AllFeatures()) {
    const features::Predicate keeps = *feature.keeps_state;
    if (keeps != nullptr && feature.setting.used(config) && keeps(config)) {
      return true;
    }
  }
  return false;
}

}  // namespace parley
