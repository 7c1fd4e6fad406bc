// Recognizes a network whose units have died, so that it ignores its inputs.
#ifndef PARLEY_CLIENT_SDK_DEAD_NETWORK_H_
#define PARLEY_CLIENT_SDK_DEAD_NETWORK_H_

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/status/status.h"
#include "common/model/model.h"
#include "common/wire/failure.h"

namespace parley {

// Takes a model's predictions for `rows`. python/parley/_torch_verdict.py has
// the same rule.
template <typename T>
class DeadNetworkCheck final : public PredictionSink<T> {
 public:
  explicit DeadNetworkCheck(const Batch<T>& rows)
      : is_constant_(HasManyRowsThatDiffer(rows)) {}

  void Take(const Predictions<T>& predictions) override {
    for (int64_t row = 0; is_constant_ && row < predictions.rows; ++row) {
      const T* const values = predictions.values + row * predictions.width;
      if (first_.empty()) first_.assign(values, values + predictions.width);
      for (size_t i = 0; i < first_.size(); ++i) {
        is_constant_ &=
            std::abs(values[i] - first_[i]) <= 1e-6 * std::abs(first_[i]);
      }
    }
  }

  // A site of one class may rightly get one prediction, but then has a low
  // loss.
  absl::Status Verdict(double loss) const {
    if (!is_constant_ || first_.empty() ||
        loss <= std::log(first_.size()) / 2) {
      return absl::OkStatus();
    }
    return DivergedError(
        "the model predicts the same for all rows, because its units have "
        "died; "
        "try a smaller step size, and check the scale of each site's data");
  }

 private:
  static bool HasManyRowsThatDiffer(const Batch<T>& rows) {
    constexpr int64_t kFewestRows = 16;
    if (rows.rows < kFewestRows || rows.sparse()) return false;
    const T* const end = rows.dense + rows.rows * rows.features;
    return !std::equal(rows.dense + rows.features, end, rows.dense);
  }

  bool is_constant_;
  std::vector<T> first_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_DEAD_NETWORK_H_
