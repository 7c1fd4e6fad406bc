// What the parts of the round machine share.
#ifndef PARLEY_SERVER_ROUND_ROUND_CONTEXT_H_
#define PARLEY_SERVER_ROUND_ROUND_CONTEXT_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "common/features/fragments.h"
#include "server/registry/registry.h"
#include "server/round/fleet/device_table.h"
#include "server/round/model_history.h"
#include "server/round/round_machine.h"
#include "server/run/outbox.h"
#include "server/run/progress_watch.h"
#include "server/run/step_watch.h"
#include "server/selection/selection.h"
#include "server/transfer/transfer_scheduler.h"

namespace parley {

struct Round;

using Outbox = EffectOutbox<RoundEffect>;

// What a run's algorithm requires, as far as the machine has to know it.
struct AlgorithmRequirements {
  int32_t min_clients = 1;    // It completes no round with fewer.
  bool same_clients = false;  // It cannot continue without any of its clients.
  bool accepts_start = true;  // It can start from an earlier run's model.
};

// Clients redial a restarted coordinator within this time.
inline constexpr absl::Duration kReturnTime = absl::Seconds(20);

// What the programs need to know about devices (see CheckInDesk).
struct Fleet {
  explicit Fleet(DeviceTable table) : devices(std::move(table)) {}

  DeviceTable devices;
  int32_t waiting = 0;
  uint64_t check_ins = 0;
  absl::Time round_ended_at = absl::InfinitePast();
  // They are in a secure sum of the current model, and so are kept out of the
  // pool unless that very sum can be repeated.
  std::set<std::string> barred;
  bool repeats_sum = false;  // All clients of such a sum are present.
  int64_t stranded = 0;      // Those with budget whose sum cannot be repeated.
};

// Owned by the machine; outlives its parts.
struct RoundContext {
  RoundContext(RoundMachineOptions given, RegistryOptions registry_options);

  std::optional<Fleet> fleet;  // Set if devices check in.
  const RoundMachineOptions options;
  AlgorithmRequirements requirements;  // The ProgramFactory sets them.
  Registry registry;
  // The registered clients that cohorts are drawn from, and the others, which
  // only evaluate.
  CandidatePool pool;
  std::set<std::string> evaluators;
  Outbox out;
  TransferScheduler transfers;
  const std::vector<Fragment> fragments;
  // Set if downloads are compressed, or if the run has `loop`.
  std::optional<ModelHistory> history;
  StepWatch steps{options.config};  // Only a run with `loop` feeds it.
  ProgressWatch watch{options.config};
  // If it is set, the flow calls it before each RoundProgram::Begin, and waits
  // for the next event if it returns false.
  std::function<bool()> prepare_round;
  uint64_t max_coded_update = 0;  // In bytes; 0 unless uploads are compressed.
  std::deque<event::AppStep> app_steps;  // Those that are still to be taken.
  absl::Time begun_at;  // The machine's first step.
  // When a client was lost or left last; of the first step, before any was.
  absl::Time gone_at = absl::InfinitePast();
  // What is to be told to clients whose answers counted while they were lost,
  // if the same process comes back.
  absl::flat_hash_map<std::string, std::pair<uint64_t, v1::TaskOver>> untold =
      {};
};

// Returns whether stop.rounds ends the run after this round.
bool IsLastRound(const v1::RunConfig& config, int64_t round);

// Whether the model is evaluated after a round that has `changed` it, or not.
bool EvaluationIsDue(const v1::RunConfig& config, const Round& round,
                     bool changed);

// Returns the end of a waiting message, or nothing if `left` is not finite.
// `what` happens when the wait ends.
std::string ContinuesIn(absl::Duration left,
                        absl::string_view what = "continuing without them");

// These return the end of the reason why a run has ended in this round: where
// its model is, and the command that resumes it or starts a new run from it.
std::string HowToResume(const RoundContext& context, int64_t round);
std::string HowToStartAnew(const RoundContext& context, int64_t round);

// Returns the reason why a run with privacy.dp finishes before this round.
std::string NoBudgetFor(int64_t round, int64_t updates_per_client);

bool SameTask(const v1::TaskId& a, const v1::TaskId& b);

// What a client is told of one of its tasks. Unless it is not connected.
void SendVerdict(Outbox& out, const Client& client, const v1::TaskId& task,
                 bool accepted, absl::string_view reason);
v1::TaskOver MakeTaskOver(const v1::TaskId& task, bool counted,
                          absl::string_view reason);
// Is kept as the client's last, and told when it comes back.
void SendTaskOver(Outbox& out, Client& client, const v1::TaskId& task,
                  bool counted, absl::string_view reason);
void RepeatTaskOver(Outbox& out, Client& client);
// To an answer for a task that is not open (any more).
void AnswerLate(Outbox& out, Client& client, const v1::TaskId& task);

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_CONTEXT_H_
