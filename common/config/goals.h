// The measures that stop conditions and checkpoints.best_by can name.
#ifndef PARLEY_COMMON_CONFIG_GOALS_H_
#define PARLEY_COMMON_CONFIG_GOALS_H_

#include <map>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct MeasureKind {
  enum Of { kAll, kClasses, kReals };
  // The metric's name, the Stop field, and Checkpoints.Measure in lower case.
  const char* name;
  Of of;                // the models that it applies to
  bool lower = false;   // true if lower is better
  bool always = false;  // true if computed even without evaluation.measures
};

// Returns all measures of Stop, in the order in which they are checked.
const std::vector<MeasureKind>& MeasureKinds();

// Returns the measures for which `stop` sets a target.
std::vector<const MeasureKind*> GoalsOf(const v1::Stop& stop);

// With privacy.dp, a noised measure such as "accuracy" comes with the standard
// deviation of its noise, whose name has this suffix.
inline constexpr char kNoiseSuffix[] = "_dp_noise";
// Returns by how much a measure in `found` must differ from another number for
// the difference to count: two deviations of its noise, or 0 if it is exact.
double NoiseMargin(const std::map<std::string, double>& found,
                   absl::string_view measure);

// Returns the first target that the metrics in `found` reach by more than their
// NoiseMargin, or null.
const MeasureKind* ReachedGoal(const v1::Stop& stop,
                               const std::map<std::string, double>& found);

// Returns the measure that checkpoints.best_by names, or null if it is unset.
const MeasureKind* BestBy(const v1::RunConfig& config);

// Returns the measure by which the best round is chosen and stop.patience
// counts: that of checkpoints.best_by_metric or best_by, or else the loss. Its
// name is valid as long as `config` is.
MeasureKind RankingMeasure(const v1::RunConfig& config);

// Returns whether the run's result is its best round instead of its last one,
// because the run file asks for a best model or sets stop.patience.
bool ChoosesBest(const v1::RunConfig& config);

// Returns whether the coordinator evaluates, on data.test or with a function.
// If it does, its results take precedence over those of the clients.
bool EvaluatesCentrally(const v1::RunConfig& config);

inline bool HasEvaluation(const v1::RunConfig& config) {
  return EvaluatesCentrally(config) || config.evaluation().held_out();
}

// Returns whether the run's last model is scored on the training rows, because
// nothing else would tell how good it is.
bool NeedsFinalLoss(const v1::RunConfig& config);

// Returns whether the held-out rows rank the rounds in place of a test set.
inline bool PrefersHeldOut(const v1::RunConfig& config) {
  return config.checkpoints().best_by_held_out() &&
         config.evaluation().held_out();
}

// Removes stop.patience, evaluation.custom, the settings that need them, parts
// of privacy.dp, and what gossip peers get as PeerSettings. Only the
// coordinator acts on these.
void HideCoordinatorSettings(v1::RunConfig* config);

// The aggregation.custom.name of the strategy that a script provides.
inline constexpr char kScriptStrategy[] = "python";

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_GOALS_H_
