// Detects a training loss that diverges.
#ifndef PARLEY_SERVER_OBSERVERS_LOSS_WATCH_H_
#define PARLEY_SERVER_OBSERVERS_LOSS_WATCH_H_

#include <optional>
#include <string>

#include "common/report/round_report.h"

namespace parley {

// Training counts as diverging if the loss exceeds kFactor times its first
// value for kRounds consecutive rounds. Not thread-safe.
class LossWatch {
 public:
  static constexpr int kRounds = 10;
  static constexpr double kFactor = 2;

  // Records a round. Returns a warning at most once per run.
  std::optional<std::string> Take(const RoundReport& report);

 private:
  std::optional<double> first_;  // > 0
  int above_ = 0;                // rounds in a row
  bool told_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_OBSERVERS_LOSS_WATCH_H_
