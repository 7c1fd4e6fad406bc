// Measures diagnostics.average_direction with a run's model, rows and options.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_AVERAGE_DIRECTION_METER_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_AVERAGE_DIRECTION_METER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "common/model/model.h"
#include "common/report/round_report.h"
#include "modules/papers/curvature/average_direction.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Use one meter per run, because it remembers the previous measurement.
// Thread-compatible; copies share the model and the rows.
class AverageDirectionMeter {
 public:
  // Loads the rows. `config` must be validated and have its defaults, data
  // facts and diagnostics.average_direction. Returns InvalidArgument if there
  // are no rows or they do not fit the model, or an error of LoadTest.
  static absl::StatusOr<AverageDirectionMeter> Create(
      const v1::RunConfig& config);

  // Measures the peers' models after `round`. Polls `keep_going` frequently and
  // returns Cancelled if it returns false. An exported model is measured as its
  // TrainingLossOf, and its errors are passed on.
  absl::StatusOr<AverageDirectionReport> Measure(
      int64_t round, const std::vector<NamedModel>& peers,
      std::function<bool()> keep_going = nullptr);

 private:
  AverageDirectionMeter() = default;

  // Exactly one of these is set. Copies share it.
  std::shared_ptr<const Model<double>> model_;
  std::shared_ptr<const Model<float>> exported_;
  Dataset<double> rows_;
  AverageDirectionOptions options_;
  PathPoint path_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_AVERAGE_DIRECTION_METER_H_
