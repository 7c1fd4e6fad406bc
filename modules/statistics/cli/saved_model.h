// Makes an earlier run's prediction a derived column of a new run.
#ifndef PARLEY_MODULES_STATISTICS_CLI_SAVED_MODEL_H_
#define PARLEY_MODULES_STATISTICS_CLI_SAVED_MODEL_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/data/csv/syntax.h"
#include "modules/statistics/cli/run_place.h"
#include "parley/v1/fit.pb.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/validation.pb.h"
#include "tools/shared/model_source.h"

namespace parley {

// The options of predict().
struct PredictionKind {
  bool link = false;
  std::optional<double> horizon = {};
  std::string label = {};  // The class, or empty for the positive one of two.
};

// A run's model. Immutable.
class SavedModel {
 public:
  // By default, it is the model of the best round if the run has chosen one.
  // Returns FailedPrecondition for an exact fit that has not finished.
  static absl::StatusOr<SavedModel> Read(const RunPlace& place,
                                         ModelChoice choice = {});

  // What the model is, and how its data is prepared.
  const v1::RunConfig& part() const { return part_; }

  // Returns a classifier's labels, and the index of the one that is predicted.
  std::vector<std::string> Labels() const;
  absl::StatusOr<size_t> OutputOf(const PredictionKind& kind) const;

  // Returns whether the sites had intercepts of their own, which are not
  // stored.
  bool lacks_intercepts() const { return lacks_intercepts_; }

  // Translates an expression of the earlier run for `config`. The earlier
  // derived columns are replaced by their definitions, unless `config` or its
  // plan has the same, or sets them to a constant. Those that have models
  // themselves are added to `config`.
  absl::StatusOr<Syntax> Translate(const Syntax& expression,
                                   v1::RunConfig& config) const;

  // Returns a column without a name that has the prediction, to be added to
  // `config`. Returns InvalidArgument if the model has no such prediction.
  absl::StatusOr<v1::DerivedColumn> Prediction(const PredictionKind& kind,
                                               v1::RunConfig& config) const;

 private:
  SavedModel(RunPlace place, SourcedModel source, v1::RunConfig part)
      : place_(std::move(place)),
        source_(std::move(source)),
        part_(std::move(part)) {}

  // Sets `fit_` and `warnings_`.
  absl::Status ReadResults();

  struct Translation {
    int64_t budget;  // Each node of an expression takes one.
    std::string conflict =
        {};  // A column that the two runs derive differently.
  };

  // Only the first `visible` derived columns exist for the expression.
  Syntax Translate(Syntax expression, int visible, Translation& state,
                   v1::RunConfig& config) const;
  // Adds the baseline hazards to `model`, and any strata to predict()'s `call`.
  absl::Status AddBaselines(double horizon, v1::ColumnModel& model,
                            Syntax& call) const;

  RunPlace place_;
  SourcedModel source_;
  v1::RunConfig part_;
  absl::StatusOr<v1::Fit> fit_;
  bool lacks_intercepts_ = false;
  std::vector<std::string> warnings_;  // As ColumnModel.warnings.
};

// Gives each derived column with predict("RUN") the run's model, and replaces
// the run's name by the model's inputs. The name is as for RunPlace::Named.
absl::Status AttachModels(const AdminTarget& queue, v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_SAVED_MODEL_H_
