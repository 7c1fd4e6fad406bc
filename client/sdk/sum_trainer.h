// A site's side of a workload that computes its model from sums over the rows.
#ifndef PARLEY_CLIENT_SDK_SUM_TRAINER_H_
#define PARLEY_CLIENT_SDK_SUM_TRAINER_H_

#include <atomic>
#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "client/sdk/trainer.h"
#include "common/privacy/tally.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/site.pb.h"

namespace parley {

class Declarations;

struct SumRequest {
  const v1::Task& task;  // It trains or evaluates, and has a question.
  // It is null if the sites follow the model through Task.history.
  const ParameterVector* model = nullptr;
  const std::atomic<bool>* cancelled = nullptr;
  // If it is not null, the first entries of the sums may be packed into it
  // instead of being returned.
  v1::Tally* packed = nullptr;
};

struct SumAnswer {
  // An evaluation has sums only if its question also begins the next round.
  std::optional<Tally> sums = {};
  // With privacy.dp, as TaskOutput::sensitivity.
  double sensitivity = 0;
  // The rows and the metrics: of the held-out rows in an evaluation, and
  // otherwise of the training rows.
  TrainResult result = {};
};

// The sums must depend only on the request and on the rows. Noise, masks and
// the records of them are not its concern. One call at a time.
class SumTrainer {
 public:
  virtual ~SumTrainer() = default;

  // Returns the number of training rows. With weights w, this is their
  // effective number (Σw)²/Σw² (Kish 1965), to which a tiny weight adds little.
  virtual double rows() const = 0;
  // Checks the site's limits that only this workload has, as the Allows
  // functions of client/session/site.h do.
  virtual absl::Status CheckLimits(const v1::Site&) const {
    return absl::OkStatus();
  }
  // Declares the rows and columns behind all its answers to a site's gate,
  // which
  // sends no other numbers. An error means that the site refuses the run.
  virtual absl::Status Declare(Declarations&) { return absl::OkStatus(); }
  // Returns InvalidArgument if the request does not fit the run.
  virtual absl::StatusOr<SumAnswer> Answer(const SumRequest& request) = 0;

  // A hash of the training rows, which MakeBuiltinTrainer sets.
  uint64_t rows_hash = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_SUM_TRAINER_H_
