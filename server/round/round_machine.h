// The coordinator's decisions: who is registered, who is asked, whose answer
// counts, when a round is over, when the run is. A pure state machine: no I/O,
// no threads, no clock, no numbers of the model. What it wants done it returns
// as effects; what came of them comes back as events.
#ifndef PARLEY_SERVER_ROUND_ROUND_MACHINE_H_
#define PARLEY_SERVER_ROUND_ROUND_MACHINE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "common/features/client_features.h"
#include "common/model/parameters.h"
#include "parley/v1/journal.pb.h"
#include "parley/v1/run.pb.h"
#include "server/round/round_events.h"
#include "server/run/metric_watch.h"

namespace parley {

struct RoundMachineOptions {
  v1::RunConfig config;  // defaults filled in and validated
  std::string run;       // config.name, or what the driver made of it
  std::string folder;    // Of the run, for messages; it may be empty.
  uint64_t term = 1;
  uint64_t run_id = 0;        // 0: has none; it is kept nowhere
  uint64_t first_run_id = 0;  // As in RunStore.
  ParameterSpec spec;         // of the model
  // Rounds that are committed already, when a run is taken up again.
  int64_t committed_rounds = 0;
  std::string finished;    // why the run had finished then; empty: it had not
  absl::Duration elapsed;  // that they took
  std::map<std::string, double> next_values;  // of the last one's record
  std::map<std::string, int32_t> parts;       // of data.train, that clients had
  // Later rounds as an earlier term opened them: their clients may hold answers
  // that still count.
  std::map<int64_t, v1::RoundOpened> opened;
  uint64_t model_hash = 0;  // of the model as it is; 0: not known
  // Secret; session tokens derive from it by keyed hash.
  std::string token_key;
  std::optional<v1::StartFile> start_file;  // for Registered
  // Replay: the cohort of each round, all of which must answer, in place of
  // selection. Empty: no replay.
  std::vector<v1::RoundOpened> script;
  // How long clients that are away are waited for when the run has ended by
  // itself, so that they hear of it.
  absl::Duration linger;
  v1::Checkpoint checkpoint;  // The head of the one that the run resumes from.
  std::vector<v1::SealedSum> sealed;   // The secure sums in the run's folder.
  std::vector<uint64_t> seen_devices;  // As in JournalRecord.device_seen.
  std::string submitted_by;            // As in RunStatus.
  // A survey has had cohort.min clients, so the run counts as started.
  bool started = false;
  // The sites that have declined the run during its survey.
  std::vector<std::string> declined;
  std::string preparing;  // What the run waits for until event::Ready.
  bool observed = false;  // Whether to issue effect::Observe.
  MetricWatch watch;      // Has seen the evaluations of the committed rounds.
};

struct RoundContext;
class RoundProgram;
using ProgramFactory =
    std::function<std::unique_ptr<RoundProgram>(RoundContext* context)>;

// Single-threaded; the driver calls Step from one sequence.
class RoundMachine {
 public:
  RoundMachine(const RoundMachineOptions& options,
               const ProgramFactory& make_program);
  ~RoundMachine();

  // The effects to perform, in order. `now` never goes back. TimerFired may
  // come at any time, and begins: nothing waits for a client before the first
  // Step.
  std::vector<RoundEffect> Step(RoundEvent event, absl::Time now);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_MACHINE_H_
