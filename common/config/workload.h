// A workload is what a run computes. This is what all layers know about it.
// A layer that needs more has a table of its own among its hooks.
#ifndef PARLEY_COMMON_CONFIG_WORKLOAD_H_
#define PARLEY_COMMON_CONFIG_WORKLOAD_H_

#include <map>
#include <string>
#include <string_view>

#include "absl/types/span.h"
#include "parley/v1/run.pb.h"

namespace parley {

class Complaints;

// The members' defaults are those of training. A function may be null.
struct Workload {
  // What the sites send in a round.
  enum class Answers {
    kUpdates,  // Changes to the model, which the coordinator aggregates.
    kSums,     // Sums over their rows, from which it computes the model.
    kOpaque,   // Messages that only an app understands.
  };
  // How data.prepare turns columns into features.
  enum class Coding {
    kStandard,
    kReference,    // One category is left out, and imputed rows are counted.
    kKeepMissing,  // A missing number stays missing.
  };

  const char* setting =
      "";  // The field that selects it, and its key in tables.
  bool (*is_selected)(const v1::RunConfig&);
  // Sets the defaults that take the place of those in run.proto.
  void (*fill_defaults)(v1::RunConfig*) = nullptr;
  // Reports the values of other fields that it cannot work with. Conflicts with
  // whole features belong in its descriptor.
  void (*check)(const v1::RunConfig&, Complaints&) = nullptr;
  // Takes over the settings of the model that the run starts from.
  void (*inherit)(const v1::RunConfig& earlier, v1::RunConfig*) = nullptr;
  // Returns whether training cannot continue without any site of round 1.
  bool (*needs_same_sites)(const v1::RunConfig&) = nullptr;
  // Returns whether the survey applies data.prepare.min_rows to a category's
  // rows at all sites together, instead of at each site.
  bool (*pools_categories)(const v1::RunConfig&) = nullptr;

  Answers answers = Answers::kUpdates;
  Coding coding = Coding::kStandard;
  bool has_model = true;  // Otherwise the run ends before its first round.
  bool prepares_columns = false;  // It has data.prepare by default.
  // It lists its own columns, and uses only the rows that have them all.
  bool selects_columns = false;
  bool has_local = true;  // The run's `local` says how it trains.
  // With privacy.dp, the sites take steps on samples of their rows, whose rate
  // depends on privacy.dp.rows.
  bool samples_rows = true;
  bool accepts_start = true;  // It can start from an earlier run's model.
  bool averages = true;       // The mean of its models is a model.
  bool ends_itself = false;   // stop.rounds does not end its training.
  // An app runs the rounds and holds the model. So the run has no checkpoints,
  // cannot be resumed, and gives the sites no final model.
  bool has_app = false;
  // A site can approve it as an exception to its privacy budget.
  bool is_exact_analysis = false;
  // What a study's plan must allow.
  v1::StudyPlan::Analysis analysis = v1::StudyPlan::TRAINING;
};

// Returns all workloads. Of several that an invalid run selects, the first
// applies. Thread-safe.
absl::Span<const Workload> AllWorkloads();

const Workload& WorkloadOf(const v1::RunConfig& config);

template <typename Row>
using WorkloadTable = std::map<std::string_view, Row>;

// Returns the workload's row, or a default one, which stands for training.
template <typename Row>
Row RowOf(const WorkloadTable<Row>& table, const Workload& workload) {
  const auto row = table.find(workload.setting);
  return row == table.end() ? Row() : row->second;
}

// Returns whether the run has `describe`. A description can precede any other
// workload, and is the workload itself only if the run has no model.
bool Describes(const v1::RunConfig& config);

// Returns whether the run has `describe` and no model.
bool DescribesOnly(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_WORKLOAD_H_
