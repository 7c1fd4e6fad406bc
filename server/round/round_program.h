// An algorithm as the coordinator sees it: a sequence of phases for each round.
#ifndef PARLEY_SERVER_ROUND_ROUND_PROGRAM_H_
#define PARLEY_SERVER_ROUND_ROUND_PROGRAM_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/journal.pb.h"
#include "server/aggregators/accumulator.h"
#include "server/round/round_events.h"

namespace parley {

class Phase;

// When a phase is complete, and what it does about clients that do not answer.
struct PhasePolicy {
  int32_t needed = 0;  // Answers that complete the phase.
  int32_t quorum = 0;  // Answers that suffice if no more can arrive in time.
  // Answers that suffice once no client has worked for Phase::kPatience; 0 if
  // the phase never settles for fewer than its quorum.
  int32_t enough = 0;
  absl::Time deadline = absl::InfiniteFuture();
  bool wait = false;     // Below the quorum, wait for clients and retry them,
  bool replace = false;  // and ask other clients in their place.
  // A client that is unable to do this kind of task is excused from it for the
  // rest of the run, and running out of patience always ends the phase.
  bool optional = false;
  // From the phase's start to its deadline, for the parts of a secure sum.
  absl::Duration time_limit = absl::InfiniteDuration();
  // In a secure sum, fewer answers than this never suffice. The phase ends
  // early if too many clients have lost their keys.
  int32_t threshold = 0;
  bool impatient = false;  // Running out of patience always ends the phase.
  // Replaces Phase::kPatience, if it is shorter.
  absl::Duration patience = absl::InfiniteDuration();
};

// Makes a phase asynchronous: it takes the first PhasePolicy::needed answers,
// and the other tasks continue into the next round.
struct Buffering {
  // The phase draws clients so that this many have a task.
  int32_t concurrency = 0;
  // Returns the factor for an update that is `staleness` rounds old.
  std::function<double(int64_t staleness)> scale;
  // For a replay: exactly these clients count, in this order.
  std::optional<std::vector<std::string>> order;
};

// The name of the phases of a secure sum that are not the program's own.
inline constexpr char kSecureSumSection[] = "secure_sum";

// The steps that a program can take.
namespace step {

// Gives tasks to clients and collects their answers.
struct RunPhase {
  std::string name;      // For the status and the metrics: "train".
  std::string title;     // Starts the phase's messages: "round 3".
  std::string activity;  // What a working client is doing: "training".
  v1::Task task;         // Without its id and deadline.
  // Adapts the task to one client; may be null.
  std::function<void(const std::string& client, v1::Task& task)> customize;
  std::vector<std::string> members;  // In the order of aggregation.
  // The payloads of an answer. Each is added to the aggregator of the
  // coordinator's tensor of that name.
  std::vector<std::string> payloads;
  size_t max_blob_bytes = 64 << 10;
  uint64_t summed_bytes = 0;  // Of the only payload in a sum of messages.
  // Validates an answer further, and may add scalars to it; may be null.
  std::function<absl::Status(v1::UpdateReady& answer)> check;
  // Sees each client's own valid answer, even in a secure sum; may be null.
  std::function<void(const v1::UpdateReady& answer)> observe;
  // Sees each failure, and returns whether asking that client again cannot
  // help; may be null.
  std::function<bool(const v1::TaskFailed& failure)> is_final;
  // Receives the answers as they arrive, in a phase without payloads; may be
  // null.
  Accumulator* accumulator = nullptr;
  PhasePolicy policy;
  std::optional<Buffering> buffering;
  // If it is set, the phase leaves out an outlier (common/features/outliers.h).
  std::optional<double> largest_earlier_norm;

  // If the program needs only the sum of the answers, this names that sum in
  // lower-case letters. With privacy.secure_sum, it then learns nothing else.
  std::string purpose;
  // The sum is of no use unless it has all clients of the previous one.
  bool same_clients = false;
  // The payloads may be much larger than those of the previous round.
  bool new_range = false;
  bool restarts_states = false;  // As in RoundOpened.
  // The program's phase of which this is a part, if it is one.
  const RunPhase* serves = nullptr;
};

// Continues a phase that belongs to the program and outlives the rounds.
struct ContinuePhase {
  Phase* phase;
};

// Applies the aggregated payloads: "model" through the server optimizer, and
// each of the others by its rule.
struct UpdateModel {
  std::vector<StateRule> rules;
  std::vector<double> factors = {};  // As in effect::Aggregate.
  std::vector<double> values = {};   // As in effect::Aggregate.
  int64_t first_value = 0;           // As in effect::Aggregate.
};

// The steps of a secure sum that the driver takes.
using SealSum = effect::SealSum;
using OpenSum = effect::OpenSum;

struct Commit {};

// The program cannot continue yet. Its Begin is called again after each event.
struct Wait {
  std::string reason;
  int32_t awaited = 0;            // The number of additional clients required.
  bool started = false;           // The run had enough clients before.
  bool expects_return = false;    // Clients are probably reconnecting.
  bool clients_conflict = false;  // The clients' data is incompatible.
  absl::Time until =
      absl::InfiniteFuture();  // When to call Begin at the latest.
};

// Ends the run. If the model has changed, the round is committed first.
struct End {
  v1::RunState state;
  std::string reason;
  v1::Cause::Code cause = v1::Cause::OTHER;  // If the run has failed.
};

// Hands the clients over to a run with a completed configuration.
using HandOver = effect::HandOver;

}  // namespace step

using ProgramStep =
    std::variant<step::RunPhase, step::UpdateModel, step::Commit, step::Wait,
                 step::End, step::HandOver, step::SealSum, step::OpenSum,
                 step::ContinuePhase>;

// The round in progress, which the program and the flow fill in together.
struct Round {
  int64_t number = 0;  // From 1. A program that precedes training sets it to 0.
  uint64_t model_hash = 0;
  v1::RoundCommitted record;  // Each phase appends its outcomes.
  bool skipped = false;
  // If it is not empty, the run ends with this round for this reason, and the
  // round is evaluated as its last.
  std::string finished;
  // In a replay, the round as it was recorded; otherwise null.
  const v1::RoundOpened* recorded = nullptr;
  // What the clients' evaluation found.
  std::map<std::string, double> measures;
  std::vector<int64_t> confusion;
};

struct PhaseOutcome {
  bool complete = false;  // If it is false, no answer counts.
  bool hopeless = false;  // Every client has failed many times in a row.
  std::string last_failure = {};
  v1::Cause::Code last_cause = v1::Cause::OTHER;
  int32_t asked = 0;
  int32_t answered = 0;
  std::vector<std::string> failing = {};  // Those that have failed many times.
  // The reasons of the failures that were final, by client.
  std::map<std::string, std::string> refusals = {};
  bool timed_out = false;  // Its patience has run out.
};

// A program is pure, like the machine that runs it: it has no I/O, threads,
// clock or tensors. Deadlines, retries, leases, transfers, the journal and the
// status are handled beneath it. Not thread-safe.
class RoundProgram {
 public:
  virtual ~RoundProgram() = default;

  // Returns an error if the program cannot use such a client.
  virtual absl::Status Admits(const v1::Register& client) const = 0;

  // Each returns the next step: the first of a round, the one after RunPhase,
  // and the one after UpdateModel. A run that is stopped skips these calls.
  virtual ProgramStep Begin(Round& round) = 0;
  virtual ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) = 0;
  virtual ProgramStep AfterUpdate(Round&) { return step::Commit{}; }
  // Only a program that takes SealSum and OpenSum steps gets this call.
  virtual ProgramStep AfterSum(Round&, const absl::StatusOr<Tally>&) {
    return step::Commit{};
  }

  // Adds what the program needs in order to resume to a checkpoint's head.
  virtual void Save(v1::Checkpoint&) {}
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_PROGRAM_H_
