// The runs that the farm's user hands in, and what must be true of their files.
#ifndef PARLEY_TESTS_FAULTS_FARM_RUNS_H_
#define PARLEY_TESTS_FAULTS_FARM_RUNS_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "parley/v1/admin.pb.h"

namespace parley {

struct FarmRun {
  const char* name;
  const char* text;
  int rounds;
  bool waits;          // for all clients, and so to one model
  size_t counted = 2;  // otherwise, at least so many updates in each round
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
    {"evaluation",
     R"(model { custom { name: 'm' spec { tensors { name: 'w' shape: 5 } } } }
        cohort { min: 3 too_few: WAIT } evaluation { only: true }
        start { file: 'start.safetensors' })",
     1, false, 0},
};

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
