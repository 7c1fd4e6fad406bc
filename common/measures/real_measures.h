// Mergeable regression measures: RMSE, MAE and R².
#ifndef PARLEY_COMMON_MEASURES_REAL_MEASURES_H_
#define PARLEY_COMMON_MEASURES_REAL_MEASURES_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "common/measures/exact_sum.h"
#include "parley/v1/measures.pb.h"

namespace parley {

// The results are bit-identical for any order of Add and Merge calls.
// Thread-compatible.
class RealMeasures {
 public:
  void Add(double prediction, double target);
  void Merge(const RealMeasures& other);

  int64_t examples() const { return examples_; }

  // Returns "rmse", "mae" and "r2" as scikit-learn defines them. Omits "r2" if
  // all targets are equal. Returns an empty map if there are no rows or an
  // error was not finite.
  std::map<std::string, double> Numbers() const;

  v1::RealMeasures ToProto() const;
  // Returns InvalidArgument if `message` is malformed.
  static absl::StatusOr<RealMeasures> FromProto(
      const v1::RealMeasures& message);

 private:
  int64_t examples_ = 0;
  ExactSum absolute_error_, squared_error_, target_, squared_target_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MEASURES_REAL_MEASURES_H_
