// Runs a client: joins a coordinator, then trains, evaluates and reports on
// request until the run is over. Drives one SessionMachine.
#ifndef PARLEY_CLIENT_SESSION_SESSION_DRIVER_H_
#define PARLEY_CLIENT_SESSION_SESSION_DRIVER_H_

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "client/sdk/trainer.h"
#include "client/session/check_in_pace.h"
#include "client/session/coordinator_transport.h"
#include "client/session/peer_host.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/privacy/identity.h"
#include "common/privacy/tally.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"
#include "parley/v1/summary.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

class OwedResults;
class RowHistory;
class SessionBoard;

struct SessionDriverOptions {
  std::vector<std::string> servers;  // addresses; the first to respond wins
  std::string name;                  // [A-Za-z0-9._-]{1,128}
  uint64_t incarnation = 0;          // of this process start; not 0
  std::map<std::string, std::string> labels;
  bool wants_part = false;      // of the run's named data set
  std::optional<int32_t> part;  // a specific one; needs wants_part
  std::string software;         // for display
  // Folder for LOCAL tensors. If empty, they last only for the session.
  std::string state_folder;
  // File for the client's personal model, if the run has one. If empty, the
  // model is saved in `state_folder`, if any.
  std::string save_model;
  // Whether to download the final model of a run that finishes, to `save_model`
  // unless that has a personal model, and otherwise into `state_folder`.
  bool saves_final_model = false;
  std::shared_ptr<OwedResults> owed_results;  // It may be null.
  // If it is not null, the initial values of the run's personal layers.
  std::shared_ptr<const ParameterVector> personal_start;
  // Whether short tasks may run on other threads than those of `work`. A user's
  // trainer may depend on its thread, as a CUDA context does.
  bool trains_on_any_thread = false;
  // False if the client cannot be restarted during a run, as in a simulation.
  bool may_restart = true;
  // Whether to download an exported model's file from the coordinator. If
  // false, the trainer factory provides it.
  bool fetches_model = true;
  // Runs whose model needs more bytes, in its dtype, are refused.
  int64_t max_model_bytes = std::numeric_limits<int64_t>::max();
  // Runs and tasks that exceed these limits are refused.
  // With `approval`, its folder must be set.
  v1::Site site;
  // Describes the client's own data in a request for approval.
  std::string own_data;
  // The rows of the site's earlier runs. If null, a session knows only its own.
  std::shared_ptr<RowHistory> row_history;
  // Whether to record what leaves the site in `state_folder`, which must be
  // set.
  bool keeps_record = false;
  // Called on the session's sequence when it has filed a request for approval.
  std::function<void(const v1::RunRequest&)> on_request;
  // If it is not null, the session shows there what it is doing.
  std::shared_ptr<SessionBoard> board;
  // Returns the time of day, for the site's hours.
  std::function<absl::Time()> wall_clock = absl::Now;
  // Signs and verifies the keys of secure sums; null without a certificate.
  std::shared_ptr<const Identity> identity;

  // Runs to decline if the coordinator has several.
  std::vector<std::string> except_runs;
  // The subset of except_runs to retry after a while.
  std::vector<std::string> retry_runs;
  bool evaluate_only = false;   // accepts no training tasks
  bool train_only = false;      // accepts no evaluation tasks
  bool has_final_loss = false;  // Its trainers answer a task with kFinalLoss.
  // The run-file options that the trainer implements (client_features.h). If
  // this is not set, it implements all.
  std::optional<std::vector<std::string>> trainer_features;
  // If it is set, the client announces only these options. The full list would
  // be half of the cost of a simulated check-in.
  std::optional<std::vector<std::string>> only_features;

  // Summarizes this client's data for a run's survey. If null, the client
  // declines runs that have a survey. Called on `work`.
  std::function<absl::StatusOr<v1::DataSummary>(const v1::RunConfig&)> survey;
  // Answers a question of a survey with privacy.dp, as CountOwn does. If null,
  // the client leaves a run that asks one. Called on `work`.
  std::function<absl::StatusOr<ExactCounts>(const v1::RunConfig&,
                                            const v1::SurveyQuestion&)>
      count;
  // Returns the --data value with which a run reads this client's table. If
  // null, the client leaves a run that has `describe`. Called on `work`.
  std::function<absl::StatusOr<std::string>(const v1::RunConfig&)> table;

  // The session fails if no coordinator is reachable for this long.
  absl::Duration max_offline = absl::InfiniteDuration();
  // Interval between log lines that report what the session is waiting for.
  absl::Duration report_every = absl::Seconds(10);
  // Receives log lines, on the session's sequence. Defaults to Log().
  std::function<void(LogLevel, absl::string_view)> log;
  // Called on the session's sequence each time it joins a run or is offered
  // one.
  std::function<void(const v1::Registered&)> on_joined;

  // Whether the session ends as soon as no round needs the client. It then
  // joins only runs with cohort.check_in_seconds.
  bool once = false;
  CheckInPace pace;  // From an earlier session.
  // Called on the session's sequence each time that the device goes away.
  std::function<void(const CheckInPace&)> on_away;
  // Called on any thread if the coordinator asks for it, and if a new
  // connection has reached a coordinator, which may have moved or been
  // restored.
  std::function<void()> refresh_kit;
  // Asked before each connection. Unless the result is empty, it replaces
  // `servers`.
  std::function<std::vector<std::string>()> current_servers;
};

// A session's dependencies. All are borrowed and must outlive it.
struct SessionDriverSeams {
  CoordinatorTransport* transport = nullptr;
  Clock* clock = nullptr;
  // Runs short closures that decide and send, one at a time. Post must not run
  // them inline.
  Executor* control = nullptr;
  // Runs long closures that create the trainer, train and evaluate; each posts
  // its result to `control` as its last step. May be the same executor as
  // `control` if that has at least two threads.
  Executor* work = nullptr;
  // If null, the client declines gossip runs.
  PeerHost* peer = nullptr;
};

// Creates the trainer for the coordinator's run. `part` is this client's
// partition of config.data. Called on `work`.
using TrainerFactory = std::function<absl::StatusOr<std::unique_ptr<Trainer>>(
    const v1::RunConfig& config, std::optional<int32_t> part)>;

// Create the driver, Start it, and destroy it after `done`. Start, Stop, Leave
// and SetInRuns are thread-safe. Holds at most two copies of the model
// (received and trained), and two more of the LOCAL tensors.
class SessionDriver {
 public:
  // Returns InvalidArgument for no servers or an invalid name or incarnation.
  static absl::StatusOr<std::unique_ptr<SessionDriver>> Create(
      SessionDriverOptions options, SessionDriverSeams seams,
      TrainerFactory trainer_factory);

  // Stops a running session and waits for it. On a single-threaded executor,
  // destroy it only after `done`. Must not be called on the session's sequence,
  // which includes `done`.
  ~SessionDriver();

  // `done` is called once, on the control executor, when all work has ended:
  // with OK after the run or Stop; FailedPrecondition if the coordinator is
  // incompatible or rejects this client, or the run exceeds the client's
  // limits; Unavailable after max_offline; or else the trainer factory's error.
  using Done = absl::AnyInvocable<void(absl::Status) &&>;
  void Start(Done done);

  // Leaves the coordinator and cancels work in progress; `done` follows soon.
  // Does nothing if the session is already done.
  void Stop(std::string reason);
  // Like Stop, but a gossip peer first hands over, which takes a round or two.
  void Leave(std::string reason);

  // Sets the runs that this client has joined through other sessions. They
  // replace except_runs on the next connection.
  void SetInRuns(std::vector<std::string> runs);

 private:
  class Impl;
  explicit SessionDriver(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SESSION_DRIVER_H_
