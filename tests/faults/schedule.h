// What goes wrong in a farm, and when: drawn by seed, written as text, and
// shortened.
#ifndef PARLEY_TESTS_FAULTS_SCHEDULE_H_
#define PARLEY_TESTS_FAULTS_SCHEDULE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace parley {

inline constexpr int kFarmClients = 3;

enum class FaultKind {
  kKillCoordinator,
  kKillCoordinatorAtWrite,  // in the middle of what it does to its files
  kEndCoordinator,          // as SIGTERM does
  kRebootCoordinator,       // what was not synced is lost
  kPauseCoordinator,
  kJumpCoordinator,  // its clock
  kKillClient,
  kRebootClient,
  kPauseClient,
  kJumpClient,
  kTwinClient,  // another process of its name
  kCutToCoordinator,
  kCutToClient,
  kCutBoth,
  kSlowLink,
  kShakyLink,
  kLyingClient,  // its answers are no numbers, or absurd
  kFullDisk,
  kFailingDisk,
};
inline constexpr int kFaultKinds =
    static_cast<int>(FaultKind::kFailingDisk) + 1;

// What a private run is doing: its messages of one kind, or its calls to the
// disk for one kind of file.
enum class SumStep {
  kSurvey,
  kKeys,
  kShares,
  kRange,
  kTrain,
  kUpload,
  kSeal,
  kConfirm,
  kUnmask,
  kEvaluate,
  kCheckpoint,
};
inline constexpr int kSumSteps = static_cast<int>(SumStep::kCheckpoint) + 1;
const char* NameOf(SumStep step);

// The moment just before a step's `count`-th message or call, from 0.
struct Trigger {
  SumStep step;
  int count;

  bool operator==(const Trigger&) const = default;
};

struct Fault {
  double at = 0;  // seconds from the start, or from the trigger
  FaultKind kind = FaultKind::kKillCoordinator;
  // Of a client; or how many writes later the coordinator is killed.
  int number = 0;
  double seconds = 0;  // how long it lasts
  // With a trigger, clients are numbered from the one whose message it is.
  std::optional<Trigger> trigger = {};
};

struct Schedule {
  uint64_t seed = 0;  // of all else that is drawn
  std::vector<Fault> faults;
  bool privacy = false;  // The runs have secure sums or differential privacy.
  bool fleet = false;    // The clients are devices.
};

Schedule DrawSchedule(uint64_t seed, bool privacy, bool fleet);

// "[fleet ][private ]SEED: AT KIND NUMBER SECONDS, ...", in the order of Fault.
// With a trigger, AT is "STEP/COUNT/AT".
std::string ToString(const Schedule& schedule);
// Null where the text is none.
std::optional<Schedule> ParseSchedule(absl::string_view text);

// One from which no fault can be taken away without `fails` turning false.
Schedule Shorten(Schedule schedule,
                 const std::function<bool(const Schedule&)>& fails);

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_SCHEDULE_H_
