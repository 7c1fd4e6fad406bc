// Tells when a run with local.lbfgs is over.
#ifndef PARLEY_COMMON_REPORT_CONVERGENCE_WATCH_H_
#define PARLEY_COMMON_REPORT_CONVERGENCE_WATCH_H_

#include <optional>

#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kHasConverged[] = "training has converged";

// L-BFGS leaves the model as it is once it has converged. The training loss
// then repeats itself exactly, which is all that a coordinator of gossip sees.
class ConvergenceWatch {
 public:
  explicit ConvergenceWatch(const v1::RunConfig& config)
      : is_active_(config.local().has_lbfgs()) {}

  // Takes the next round's training loss. Returns whether the run is over.
  bool Add(std::optional<double> loss) {
    repeats_ = loss && loss == latest_ ? repeats_ + 1 : 0;
    latest_ = loss;
    return is_active_ && repeats_ >= kRepeats;
  }

 private:
  // The optimizer itself spends two rounds at one point if it starts anew.
  static constexpr int kRepeats = 3;

  bool is_active_;
  std::optional<double> latest_;
  int repeats_ = 0;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_CONVERGENCE_WATCH_H_
