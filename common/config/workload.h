// A workload is what a run computes. This is what all layers know about it.
// Each layer that needs more has a folder `workloads` with a table of its own,
// and code outside those folders asks the tables instead of testing for a kind.
#ifndef PARLEY_COMMON_CONFIG_WORKLOAD_H_
#define PARLEY_COMMON_CONFIG_WORKLOAD_H_

#include <cstddef>

#include "absl/types/span.h"
#include "common/config/workloads/list.h"
#include "parley/v1/run.pb.h"

namespace parley {

class Complaints;

#define PARLEY_ROW(name) k##name,
enum class WorkloadKind { PARLEY_WORKLOADS(PARLEY_ROW) };
#undef PARLEY_ROW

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

  // Returns the position of its row in each table.
  size_t index() const { return static_cast<size_t>(kind); }

  WorkloadKind kind;
  const char* setting = "";  // The field that selects it, for messages.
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

  Answers answers = Answers::kUpdates;
  Coding coding = Coding::kStandard;
  bool has_model = true;  // Otherwise the run ends before its first round.
  bool prepares_columns = false;  // It has data.prepare by default.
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
  // What a study's plan must allow, if the run trains a model.
  v1::StudyPlan::Analysis analysis = v1::StudyPlan::TRAINING;
};

// Returns all workloads, in the order of their list. Thread-safe.
absl::Span<const Workload> AllWorkloads();

const Workload& WorkloadOf(const v1::RunConfig& config);

// Returns whether the run has `describe`. A description can precede any other
// workload, and is the workload itself only if the run has no model.
bool Describes(const v1::RunConfig& config);

// Returns whether that description is a validation, and so has no Table 1.
bool Validates(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_WORKLOAD_H_
