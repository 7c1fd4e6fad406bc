// Measures the direction of a linear model during a run, for
// diagnostics.direction_gap. It uses the coordinator's own copy of data.train.
#ifndef PARLEY_MODULES_PAPERS_SERVER_DIRECTION_METER_H_
#define PARLEY_MODULES_PAPERS_SERVER_DIRECTION_METER_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/base/executor.h"
#include "common/data/splits/partitioned.h"
#include "common/model/direction.h"
#include "common/model/parameters.h"
#include "common/report/direction_facts.h"
#include "modules/papers/analysis/centralized_descent.h"
#include "modules/papers/analysis/reference.h"
#include "modules/papers/analysis/signed_rows.h"
#include "modules/papers/server/client_drift.h"
#include "parley/v1/run.pb.h"
#include "server/strategies/update_view.h"

namespace parley {

struct DirectionMeterOptions {
  v1::RunConfig config;          // Validated, with diagnostics.direction_gap.
  ParameterVector start;         // The run's initial model.
  std::string folder;            // If it is empty, no file is touched.
  int64_t committed_rounds = 0;  // Nonzero if the run is resumed.
  Executor* parallel = nullptr;  // Splits the work; may be null.
};

// Call PrepareNext first. Only Cancel is thread-safe. Holds data.train, the
// reference, a ClientDrift and, if there are few rows, their Gram matrix.
class DirectionMeter {
 public:
  explicit DirectionMeter(DirectionMeterOptions options);

  // Makes the running call and all later ones return Cancelled.
  void Cancel() { cancelled_ = true; }

  // Runs one stage: loading data.train, computing the reference, or repeating
  // the centralized steps of committed rounds. Returns a description of the
  // next stage, or an empty string if there is none. Fails as LoadAllParts
  // does, or with InvalidArgument if the data's values are too large.
  absl::StatusOr<std::string> PrepareNext();
  // Writes direction.json once prepared. Returns FailedPrecondition if `start`
  // has changed since the run began, and the file system's errors.
  absl::Status WriteFacts();
  const DirectionFacts& facts() const { return facts_; }  // once prepared

  // Records a counted update of `model`, if `round` is a measured round.
  void Observe(int64_t round, const UpdateView& update,
               const ParameterVector& model);
  // Discards the updates of a skipped round.
  void Forget() { drift_->Clear(); }
  // Records that `round`, whose tasks had `values`, has updated the model.
  void RoundTaken(int64_t round, const std::map<std::string, double>& values);
  // Returns the entries of RoundReport::direction.
  absl::StatusOr<std::map<std::string, double>> Measure(
      const ParameterVector& model);

 private:
  enum class Stage { kLoad, kReference, kSpread, kCentralized, kReady };

  bool IsDue(int64_t round) const;
  absl::Status Load();
  absl::Status FindReference();
  absl::Status FindLeastSquares();  // The reference of a regression.
  // Improves the reference's precision if that takes only seconds.
  absl::Status Refine(Reference* found);
  absl::Status MeasureSpread();
  absl::Status BeginCentralized();
  absl::Status Retake();  // Repeats the steps of committed rounds.
  // Takes the centralized steps of the rounds since the last call.
  absl::Status CatchUp();
  void CompareWithCentralized(absl::Span<const double> w,
                              std::map<std::string, double>* numbers) const;
  double LogStepSize(int64_t round,
                     const std::map<std::string, double>& values) const;

  const DirectionMeterOptions options_;
  const MarginLoss loss_;
  const int64_t local_steps_;  // Per client and round; 0 if unknown.
  std::atomic<bool> cancelled_ = false;

  Stage next_ = Stage::kLoad;
  DirectionFacts facts_;
  std::optional<Partitioned<double>> parts_;  // Only while preparing.
  std::optional<SignedRows> rows_;            // Of all partitions.
  std::vector<double> weights_;               // One per row; they sum to 1.
  std::vector<double> targets_;               // Only for a regression.
  std::optional<SignedRows> test_;            // For comparing predictions.
  std::vector<double> reference_;             // Empty if there is none.
  double margin_ = 0;                         // 0 if not separable.
  std::unique_ptr<ClientDrift> drift_;

  // Centralized descent with one step per round, and with local_steps_. Each is
  // null if it is not requested; by_rounds_ is also null if the two are equal.
  std::unique_ptr<CentralizedDescent> by_rounds_, by_steps_;
  std::vector<double> log_steps_;  // Of the rounds since CatchUp.
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_SERVER_DIRECTION_METER_H_
