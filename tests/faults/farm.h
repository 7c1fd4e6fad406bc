// A farm in virtual time: a coordinator with a queue of runs, a few clients and
// somebody who hands the runs in, all of which a supervisor starts again.
#ifndef PARLEY_TESTS_FAULTS_FARM_H_
#define PARLEY_TESTS_FAULTS_FARM_H_

#include <array>
#include <cstdint>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "tests/faults/schedule.h"

namespace parley {

// How often the coordinator and a client were lost at one step of a private
// run.
struct StepLosses {
  int coordinator = 0;
  int client = 0;
};

// What stays of a schedule that was played to its end.
struct FarmRecord {
  std::map<std::string, std::string> models;  // the files' bytes, by run
  std::array<StepLosses, kSumSteps> losses = {};
  int64_t peak_bytes = 0;  // of memory, beside what was there before
};

// Plays the schedule in the folder, which is emptied. What is wrong where
//  - a run that was accepted is lost, or fails, unless the disk failed;
//  - a run still goes on half an hour after the last fault;
//  - nothing moves for minutes, and its status does not say for what it waits;
//  - a round is told twice or left out, or counts a client twice;
//  - a run that waits for all its clients has another model than `undisturbed`;
//  - it takes more memory than a few times the undisturbed farm's;
//  - a private run breaks a rule of eavesdropper.h, plain_rounds.h or
//    charges.h.
// `undisturbed` is the record of a schedule without faults, or null. Without
// `logs`, the clients log nothing, which saves time.
absl::StatusOr<FarmRecord> PlayFarm(const Schedule& schedule,
                                    const std::string& folder,
                                    const FarmRecord* undisturbed, bool logs);

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_FARM_H_
