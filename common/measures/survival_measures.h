// Harrell's concordance index, as lifelines computes it.
#ifndef PARLEY_COMMON_MEASURES_SURVIVAL_MEASURES_H_
#define PARLEY_COMMON_MEASURES_SURVIVAL_MEASURES_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "parley/v1/measures.pb.h"

namespace parley {

// A pair of rows counts if one has its event while the other is still at risk
// and has no event at that time. Thread-compatible.
class SurvivalMeasures {
 public:
  // Adds the pairs among these rows, in O(n log n) time. A higher score means
  // a higher risk; rows whose score is NaN are left out.
  void Add(absl::Span<const double> scores, absl::Span<const double> times,
           const std::vector<bool>& events);
  void Merge(const SurvivalMeasures& other);

  // Returns "c_index", unless there are no pairs.
  std::map<std::string, double> Numbers() const;

  const v1::SurvivalMeasures& ToProto() const { return counts_; }
  // Returns InvalidArgument if the counts contradict each other.
  static absl::StatusOr<SurvivalMeasures> FromProto(
      const v1::SurvivalMeasures& message);

 private:
  v1::SurvivalMeasures counts_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_SURVIVAL_MEASURES_H_
