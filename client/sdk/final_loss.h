// Scores the final model of a gossip run on a peer's training rows.
#ifndef PARLEY_CLIENT_SDK_FINAL_LOSS_H_
#define PARLEY_CLIENT_SDK_FINAL_LOSS_H_

#include <cmath>
#include <limits>
#include <map>
#include <string>

#include "client/sdk/trainer.h"
#include "common/model/shared_loss.h"
#include "common/wire/failure.h"

namespace parley {

struct FinalLoss {
  std::map<std::string, double> means;  // They include kFinalLoss.
  double rows = 0;  // It is 0 if the trainer cannot tell the loss.
};

inline FinalLoss ScoreTrainingRows(Trainer& trainer, TrainTask task,
                                   const ParameterVector& model) {
  constexpr double kInfinity = std::numeric_limits<double>::infinity();
  task.values[kFinalLoss] = 1;
  const absl::StatusOr<TrainResult> result = trainer.Evaluate(task, model);
  if (CauseOf(result.status()).code() == v1::Cause::DIVERGED) {
    return {{{kFinalLoss, kInfinity}}, 1};
  }
  if (!result.ok() || !result->metrics.contains(kFinalLoss)) return {};
  if (!std::isfinite(result->metrics.at(kFinalLoss))) {
    return {{{kFinalLoss, kInfinity}}, result->examples};
  }
  return {result->metrics, result->examples};
}

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_FINAL_LOSS_H_
