// Recognizes an update that is far beyond all others, as that of a site with
// unscaled or corrupt data is. It trusts the norms that clients state, so it
// guards against accidents and not against attacks.
#ifndef PARLEY_COMMON_FEATURES_OUTLIERS_H_
#define PARLEY_COMMON_FEATURES_OUTLIERS_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr int kOutlierFactor = 20;

// Norms leave out running statistics and counters, which may rightly differ.
// An honest update may be large because it has more steps, and it is harmless
// if it has few rows. So an outlier must be far larger in each of three
// respects: its norm, its norm per step, and its norm times its rows.
using UpdateSize = std::array<double, 3>;
UpdateSize SizeOfUpdate(double norm, double steps, double rows);

// Returns whether `other` shows that `update` is of a plausible size.
bool VouchesFor(const UpdateSize& other, const UpdateSize& update);

// Sites whose rows are already fitted hardly move, so beside them any update
// looks large. Returns whether a norm is large for the model too, and for the
// run, in which the largest norm so far was `earlier`.
bool CouldRuinModel(double norm, double model_norm, double earlier);

// The rounds in which one site's update was left out. Thread-compatible.
class OutlierRounds {
 public:
  // Returns whether that has now happened too often for the run to go on.
  bool Add(int64_t round);

 private:
  std::vector<int64_t> recent_;
};

// Returns why a run cannot go on with `site`. `setting` turns the guard off.
std::string OutlierFailure(const std::string& site, const char* setting);

// `ratios` has, for each column of measurements, the size of a site's numbers
// divided by that of other sites. Returns the factor that most columns share,
// if it is large in either direction. Other units multiply all columns alike,
// whereas other patients change each column in its own way.
std::optional<double> CommonUnitFactor(std::vector<double> ratios);

// Returns whether the run compares the units of its sites.
bool ComparesUnits(const v1::RunConfig& config);

// Returns whether the run cannot go on if one site keeps failing. L-BFGS
// cannot, even if it waits for sites that are away.
bool NeedsEverySite(const v1::RunConfig& config);

// Returns the advice for sites whose numbers differ by such a factor.
std::string UnitAdvice(bool gossips);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_OUTLIERS_H_
