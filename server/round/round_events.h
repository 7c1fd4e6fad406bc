// What the round machine hears and wants done besides what every machine does.
// Tensors stay with the driver: transfers and updates are numbers here. The
// driver puts the model's chunks into a Task that is sent with update_inline,
// unless its payload is coded or exceeds wire.inline_bytes.
#ifndef PARLEY_SERVER_ROUND_ROUND_EVENTS_H_
#define PARLEY_SERVER_ROUND_ROUND_EVENTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/warning.h"
#include "common/privacy/shamir.h"
#include "common/privacy/tally.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/journal.pb.h"
#include "server/run/run_events.h"
#include "server/transfer/transfer_events.h"

namespace parley {

// How a tensor that the coordinator keeps beside the model is updated:
// tensor = keep·tensor + add·(the weighted mean of the payloads of that name).
struct StateRule {
  std::string name;
  double keep = 1;
  double add = 1;
};

// An opaque message for one client, in a run with `messages`.
struct OutgoingMessage {
  int64_t id = 0;  // Positive, and unique in the run.
  std::string client;
  std::string header;
  SharedBytes body;
  absl::Duration ttl = absl::InfiniteDuration();
};

// A secure sum that the app of such a run asks for, as in BridgeStep.Sum.
struct AppSum {
  int64_t id = 0;  // It shares its range with those of messages.
  std::vector<std::string> clients;
  std::string question;
  size_t scalars = 0;
  uint64_t elements = 0;
  absl::Duration ttl = absl::InfiniteDuration();
};

// Returns whether work was cut short by a request to stop, and did not fail.
inline bool IsInterruption(const absl::Status& status) {
  return absl::IsAborted(status) || absl::IsCancelled(status);
}

namespace event {

// The driver has been started and prepared. No round opens before this.
struct Ready {
  absl::Status status = absl::OkStatus();
};
// effect::Aggregate is done: the model has its new version.
struct Aggregated {
  absl::Status status;
  uint64_t model_hash = 0;
  bool unchanged = false;  // It failed, and the previous model is intact.
  std::string step = {};   // The coded step, if downloads are compressed.
};
struct CentrallyEvaluated {
  // "loss", "accuracy", ... as CentralEvaluator has them.
  absl::StatusOr<std::map<std::string, double>> metrics;
  std::vector<int64_t> confusion = {};
};
// Answers effect::Observe. The findings are merged into the round's record.
struct Observed {
  absl::Status status;
  v1::RoundCommitted findings = {};
};
// Answers effect::SealSum, and effect::OpenSum with the unmasked tally.
// NotFound means that a stored sum cannot be read.
struct SumDone {
  absl::StatusOr<Tally> result = Tally();
};
// Answers effect::WriteCheckpoint in a run with cohort.check_in_seconds.
struct Checkpointed {
  int64_t round;
};

// The app of a run with `messages` has taken these actions, in this order.
struct AppStep {
  // If it is set, the current round ends, and this is merged into its record.
  std::optional<v1::RoundCommitted> end_round = {};
  std::vector<OutgoingMessage> messages = {};
  bool finish = false;             // The run ends with `end_round`.
  std::optional<AppSum> sum = {};  // A step that has it has nothing else.
  Warnings warnings = {};          // For the run's result.
};

}  // namespace event

using RoundEvent = std::variant<
    event::SessionOpened, event::MessageReceived, event::SessionClosed,
    event::DownloadRequested, event::UploadRequested, event::TransferEnded,
    event::ChunksStaged, event::Aggregated, event::CentrallyEvaluated,
    event::Ready, event::Observed, event::TimerFired, event::MisfitNoted,
    event::StopRequested, event::RunWritten, event::SumDone, event::AppStep,
    event::Checkpointed>;

namespace effect {

// The next counted update, in cohort order; it is whole. A folding strategy
// adds it to the sum and frees it; a combining one keeps it until Aggregate.
struct Fold {
  UpdateId update;
  int64_t round;
  double scale = 1;  // As in Contribution.
};
// All counted updates were named by Fold: makes the next model in place, after
// the last reader of the old one is gone; answered by event::Aggregated.
struct Aggregate {
  int64_t round;
  std::vector<StateRule> rules = {};
  // Downloads of the old model are to continue, so they get a copy at once.
  bool in_use = false;
  // After a secure sum, these turn its integers into the mean of the updates:
  // one for each group of each payload.
  std::vector<double> factors = {};
  // If it is not empty, it replaces the model's numbers from `first_value` on,
  // and nothing was folded.
  std::vector<double> values = {};
  int64_t first_value = 0;
};
// Replaces a file in the run's folder, if the run has one, before all later
// files and before the run's end.
struct WriteResult {
  std::string file;
  std::string contents;
};
// Stores a secure sum durably, with the sum of the folded updates.
struct SealSum {
  v1::SealedSum sum;
};
// Removes the masks from a sealed sum.
struct OpenSum {
  v1::SealedSum sum;
  std::vector<KeyShares> shares;  // By their owner's index.
  bool stored = false;            // Its payloads are only in its file.
};
// Forgets what was folded: the round is skipped.
struct DiscardAggregate {};
// The model on data.test; answered by event::CentrallyEvaluated.
struct EvaluateCentrally {
  int64_t round;
};
// Lets the observers look at the round's model before it is committed.
struct Observe {
  int64_t round;
  bool changed;  // False if the round did not update the model.
};
// The survey is complete.
struct HandOver {
  v1::RunConfig config;
  // These are as in RoundMachineOptions.
  bool started = false;
  std::vector<std::string> declined = {};
};
// Tells the app the outcome of a message, once. The error is Unavailable if the
// client is gone, DeadlineExceeded if the message has expired, and otherwise
// Aborted.
struct Deliver {
  int64_t id;
  absl::StatusOr<UpdateId> reply;  // It is whole, and the driver frees it.
};
// Tells the app the result of an AppSum. Its vector is the opened sum of the
// folded payloads, in multiples of `unit`; if that is 0, it has no vector.
struct DeliverSum {
  int64_t id;
  std::vector<std::string> clients;
  std::vector<double> scalars;
  double unit = 0;
};
// Tells the app that a client has registered, or is gone.
struct Presence {
  std::string client;
  bool present;
};
// A round is over: a line of metrics.jsonl. What the machine knows of it.
struct ReportRound {
  v1::RoundCommitted round;  // outcomes of all phases
  v1::RoundOpened opened;
  bool skipped = false;
  std::optional<std::map<std::string, double>> test_set;
  // Of the evaluations, as EvaluationReport has them.
  std::vector<int64_t> test_set_confusion = {}, held_out_confusion = {};
  uint64_t bytes_up = 0, bytes_down = 0;  // in this round
  std::vector<std::pair<std::string, double>> phase_seconds;
  int32_t registered = 0;
  bool has_loop = false;
  Warnings warnings = {};
};
struct WriteCheckpoint {
  int64_t round;
  bool last;
  v1::Checkpoint head = {};  // The program's part of it.
};

}  // namespace effect

using RoundEffect =
    std::variant<effect::Send, effect::EndSession, effect::AnswerTransfer,
                 effect::CancelTransfer, effect::OpenStaging,
                 effect::StageChunks, effect::DropStaging, effect::Fold,
                 effect::Aggregate, effect::DiscardAggregate,
                 effect::EvaluateCentrally, effect::Observe, effect::HandOver,
                 effect::Record, effect::ReportRound, effect::WriteCheckpoint,
                 effect::SetTimer, effect::StatusChanged, effect::Say,
                 effect::EndRun, effect::Dismissed, effect::SealSum,
                 effect::OpenSum, effect::WriteResult, effect::Deliver,
                 effect::DeliverSum, effect::Presence>;

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_EVENTS_H_
