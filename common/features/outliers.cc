#include "common/features/outliers.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace parley {

UpdateSize SizeOfUpdate(double norm, double steps, double rows) {
  return {norm, norm / std::max(1.0, steps), norm * rows};
}

bool VouchesFor(const UpdateSize& other, const UpdateSize& update) {
  // A client that states no norm, or has not moved, gives no scale.
  if (!(other[0] > 0)) return true;
  for (size_t i = 0; i < update.size(); ++i) {
    if (!(update[i] > kOutlierFactor * other[i])) return true;
  }
  return false;
}

bool CouldRuinModel(double norm, double model_norm, double earlier) {
  constexpr double kHarmlessShare = 0.1;
  return norm > kHarmlessShare * model_norm && norm > kOutlierFactor * earlier;
}

bool OutlierRounds::Add(int64_t round) {
  constexpr size_t kTimes = 3;
  constexpr int64_t kWithinRounds = 10;
  std::erase_if(recent_, [round](int64_t earlier) {
    return earlier <= round - kWithinRounds;
  });
  recent_.push_back(round);
  return recent_.size() >= kTimes;
}

std::string OutlierFailure(const std::string& site, const char* setting) {
  return absl::StrCat("the update of ", site,
                      " is far larger than all others; check the scale and the "
                      "units of its data, or set ",
                      setting, " to false if they are right");
}

}  // namespace parley
