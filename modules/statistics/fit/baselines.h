// A Cox model's baseline hazards, by stratum and horizon. METHODS.md has the
// method.
#ifndef PARLEY_MODULES_STATISTICS_FIT_BASELINES_H_
#define PARLEY_MODULES_STATISTICS_FIT_BASELINES_H_

#include <array>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/types/span.h"
#include "common/data/csv/syntax.h"
#include "modules/statistics/fit/fit_design.h"
#include "parley/v1/fit.pb.h"

namespace parley {

inline constexpr int kMaxBaselines = 200;  // Strata times horizons.
inline constexpr size_t kMaxStratumLabelBytes = 200;
inline constexpr int kStratumLabelChunks =
    1000;  // The capacity of their sketch.

// Sums over the sites at which a stratum's follow-up reaches the horizon. H is
// the stratum's cumulative baseline hazard at such a site.
struct BaselineSums {
  // The order is part of the protocol.
  enum Sum {
    kRows,
    kExposure,  // kRisk / H
    kRisk,      // The weighted sum of the rows' risks by the horizon.
    // A stored fit of Parley 0.5 may have asked for only the sums above.
    kUncheckedSums,
    kRiskTimesHazard = kUncheckedSums,
    kSites,
    kEvents,  // Their effective number: H² over its variance, rounded.
    kAtRisk,
    kRowsWithFewAtRisk,  // kRows, if FewAreAtRisk at the site.
    kSums
  };

  void Add(absl::Span<const double> other) {
    for (size_t i = 0; i < other.size(); ++i) sums[i] += other[i];
  }
  double& operator[](Sum sum) { return sums[sum]; }
  double operator[](Sum sum) const { return sums[sum]; }

  std::array<double, kSums> sums = {};
};

// Returns whether so few of the rows remain at risk that a risk by that time is
// unreliable.
inline bool FewAreAtRisk(double at_risk, double rows) {
  return at_risk < 10 || (at_risk < 50 && at_risk < rows / 10);
}

// Returns the arguments of the formula's strata(), except for site().
std::vector<Syntax> StrataWithinSites(const std::string& formula);

// Sets fit.baselines from the sum of the answers to a request for `strata`, or
// to FitRequest.BASELINES if there are none. Returns FailedPrecondition if the
// rows have no baseline at a horizon.
absl::Status SetBaselines(const FitDesign& design,
                          const std::vector<bool>& used,
                          const std::vector<std::string>& strata,
                          const Derivatives& at, v1::Fit& fit);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_BASELINES_H_
