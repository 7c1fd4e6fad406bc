// The runs that the farm's user hands in, and what must be true of their files.
#ifndef PARLEY_TESTS_FAULTS_FARM_RUNS_H_
#define PARLEY_TESTS_FAULTS_FARM_RUNS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "parley/v1/admin.pb.h"
#include "tests/faults/schedule.h"

namespace parley {

struct FarmRun {
  const char* name;
  const char* text;
  int rounds;
  bool waits;          // for all clients, and so to one model
  size_t counted = 2;  // otherwise, at least so many updates in each round
  int clients = kFarmClients;
  bool noised = false;  // It has privacy.dp, and each site has a ledger.
};
inline constexpr FarmRun kFarmRuns[] = {
    {"inline",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 3 too_few: WAIT } checkpoints { every: 2 }
        stop { rounds: 5 })",
     5, true},
    {"transfers",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 900 } } } }
        cohort { min: 3 too_few: WAIT } checkpoints { every: 1 }
        aggregation { momentum {} } wire { inline_bytes: 0 }
        stop { rounds: 4 })",
     4, true},
    {"patient",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 3 } stop { rounds: 4 })",
     4, false},
    {"surveyed",
     R"(model { linear_regression {} } local { gd {} step_size { initial: 1 } }
        data { held_out: 0.2 } cohort { min: 3 too_few: WAIT } stop { rounds: 2 })",
     2, true},
    {"scaffold",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 900 } } } }
        cohort { min: 3 too_few: WAIT } checkpoints { every: 2 }
        aggregation { scaffold {} } wire { inline_bytes: 0 } stop { rounds: 5 })",
     5, true},
    {"buffered",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 900 } } } }
        cohort { min: 3 } checkpoints { every: 2 } wire { inline_bytes: 0 }
        evaluation { held_out: true every: 2 }
        aggregation { fed_buff { size: 2 } } stop { rounds: 7 })",
     7, false},
    {"compressed",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 900 } } } }
        cohort { min: 3 too_few: WAIT } checkpoints { every: 2 }
        wire { compress { ratio: 10 } inline_bytes: 500 } stop { rounds: 5 })",
     5, true},
    {"compressed-buffered",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 900 } } } }
        cohort { min: 3 } checkpoints { every: 2 }
        wire { compress { ratio: 10 } inline_bytes: 0 }
        evaluation { held_out: true every: 2 }
        aggregation { fed_buff { size: 2 } } stop { rounds: 7 })",
     7, false},
    {"evaluation",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 3 too_few: WAIT } evaluation { only: true }
        start { file: 'start.safetensors' })",
     1, false, 0},
    {"trees",
     R"(model { trees { depth: 2 min_rows: 15 } features: 2 classes: 2 }
        data { held_out: 0.2 } cohort { min: 3 too_few: WAIT }
        checkpoints { every: 2 } stop { rounds: 4 })",
     4, true},
    {"patient-trees",
     R"(model { trees { depth: 2 min_rows: 15 } features: 2 classes: 2 }
        data { held_out: 0.2 } cohort { min: 3 } stop { rounds: 4 })",
     4, false},
};

// A secure sum of five clients survives the loss of one, and of seven, two.
inline constexpr int kPrivateClients = 5;
inline constexpr FarmRun kPrivateRuns[] = {
    {"waiting",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 5 too_few: WAIT } evaluation { held_out: true every: 0 }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, true, 5, 5},
    {"quorum",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 40 } } } }
        cohort { min: 5 quorum: 0.6 } wire { inline_bytes: 0 }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 5},
    {"scaffold",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 40 } } } }
        cohort { min: 5 too_few: WAIT } aggregation { scaffold {} }
        round_values { name: 'growth' initial: 1 factor: 100 }
        wire { inline_bytes: 0 } privacy { secure_sum {} } stop { rounds: 2 })",
     2, true, 5, 5},
    {"patient",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 5 } evaluation { held_out: true }
        round_values { name: 'growth' initial: 1 factor: 1e12 }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 5},
    {"hurried",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 5 max: 4 over_selection: 0.25 } aggregation { scaffold {} }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 5},
    {"skipping",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 7 quorum: 0.7 deadline_seconds: 19.5 too_few: SKIP }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 0, 7},
    {"surveyed",
     R"(model { softmax {} } local { gd {} step_size { initial: 1 } }
        cohort { min: 4 quorum: 0.75 } privacy { secure_sum {} }
        limits { unfit_seconds: 600 } stop { rounds: 1 })",
     1, false, 3, 4},
    {"noised",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 4 } privacy { dp { epsilon: 3 unit: CLIENT } }
        limits { unfit_seconds: 600 } stop { rounds: 3 })",
     3, false, 2, 4, true},
    {"sharing",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 4 } limits { unfit_seconds: 600 } stop { rounds: 2 }
        privacy { secure_sum {} dp { epsilon: 3 unit: CLIENT } })",
     2, false, 3, 4, true},
    {"trees",
     R"(model { trees { depth: 2 min_rows: 45 } features: 2 classes: 2 }
        data { held_out: 0.2 } cohort { min: 5 } privacy { secure_sum {} }
        limits { unfit_seconds: 6000 } stop { rounds: 3 })",
     3, true, 5, 5},
};

inline constexpr FarmRun kFleetRuns[] = {
    {"fleet",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 3 }
        evaluation { held_out: true } stop { rounds: 5 })",
     5, false, 2, 5},
    {"single",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 1 }
        checkpoints { every: 2 } stop { rounds: 7 })",
     7, false, 1, 3},
    {"buffered",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 3 }
        aggregation { fed_buff { size: 2 } } stop { rounds: 9 })",
     9, false, 2, 5},
    {"compressed",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 2 over_selection: 0.5 }
        wire { compress { ratio: 2 } } stop { rounds: 7 })",
     7, false, 1, 5},
};

// Some have too few devices for two sums without a common device.
inline constexpr FarmRun kPrivateFleetRuns[] = {
    {"small",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 4 }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 7},
    {"changing",  // Devices have other rows after each restart.
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 3 } limits { unfit_seconds: 600 }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 7},
    {"large",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 3 }
        evaluation { held_out: true }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 8},
    {"void",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 4 }
        round_values { name: 'growth' initial: 1 factor: 1e12 }
        privacy { secure_sum {} } stop { rounds: 2 })",
     2, false, 3, 5},
    {"skipping",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 3 too_few: SKIP }
        privacy { secure_sum {} } stop { rounds: 3 })",
     3, false, 0, 7},
    {"noised",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 2 }
        privacy { dp { epsilon: 3 unit: CLIENT rounds_per_client: 1 } }
        limits { unfit_seconds: 600 } stop { rounds: 3 })",
     3, false, 1, 7, true},
    {"sharing",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { check_in_seconds: 20 max: 3 }
        privacy { secure_sum {}
                  dp { epsilon: 3 unit: CLIENT rounds_per_client: 2 } }
        limits { unfit_seconds: 600 } stop { rounds: 2 })",
     2, false, 3, 7, true},
};

// What a schedule plays, besides its faults.
struct FarmPlan {
  std::vector<const FarmRun*> runs;
  int clients = kFarmClients;
  bool state_folders = false;
  bool ledgers = false;
  // A client that is down for over a minute is replaced by another site.
  bool replaces_sites = false;
  bool once = false;  // Devices exit after each check-in.
  int empty = 0;      // So many further devices have no rows.
  bool repeatable =
      true;  // Otherwise each process trains a little differently.
};
// An undisturbed plan has all runs that the others compare their models with.
FarmPlan PlanOf(const Schedule& schedule, bool undisturbed);

// Of a run's folder, as they are there.
absl::StatusOr<v1::RunStatus> StatusIn(const std::string& folder);
std::string ModelIn(const std::string& folder);  // empty: there is none

// Whether a client that restarted had lost its state, which changes the model.
bool LostClientState(const std::string& folder);

std::string Described(absl::Span<const v1::RunStatus> runs);

// Whether the metrics tell of each round once, counting no client twice.
absl::Status CheckRounds(const v1::RunStatus& status, const FarmRun& run);

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_FARM_RUNS_H_
