// A client's side of the differential privacy of one run: it clips and noises
// whatever leaves the client, and charges it before it is sent.
#ifndef PARLEY_CLIENT_PRIVACY_DP_CLIENT_H_
#define PARLEY_CLIENT_PRIVACY_DP_CLIENT_H_

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/privacy/dp_request.h"
#include "client/privacy/privacy_setup.h"
#include "client/state/budget_hold.h"
#include "client/state/ledger.h"
#include "client/tasks/task_stage.h"
#include "common/features/dp_plan.h"
#include "common/privacy/crypto.h"
#include "common/privacy/noise.h"
#include "common/privacy/tally.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The exact answer to one question of a survey.
struct SurveyCounts {
  std::string question;  // As the task has it.
  // It has only counts, in units of 1 / kCountScale. One protected unit changes
  // all of them together by a norm of at most `clip_norm` whole counts.
  Tally counts;
  double clip_norm = 1;
  double share = 1;  // Of the survey's budget (see SurveyBudget).
};

// The noise stage. It outlives changes of the run's configuration and restarts
// of the coordinator. Refusals by the site's budget have kOverLimitMark.
// Thread-compatible, except that a gossip peer may call Run at any time.
class DpClient final : public TaskStage {
 public:
  // Opens the site's ledger and that of the run's data set, and returns their
  // errors. Every answer is charged to both.
  static absl::StatusOr<std::unique_ptr<DpClient>> Create(PrivacySetup setup);

  // Call it before the other methods. `trainer` is null for a survey. Returns
  // an error if the trainer cannot protect the run's unit, or if the site's
  // budget does not cover the run. `model_file` has the contents of an exported
  // model.
  absl::Status Configure(const v1::RunConfig& config, Trainer* trainer,
                         absl::string_view model_file = "");
  // The same for a survey with Survey.composes.
  absl::Status ConfigureComposedSurvey(const v1::RunConfig& config);

  // Returns DataSummary.renyi_order for the configured survey.
  int32_t RenyiOrder() const;

  bool HasLimit() const { return setup_.site.has_max_epsilon(); }

  // Returns whether the ledger has an update of the configured run.
  bool HasSentUpdates() const;

  // Stops setting the rest of the run's plan aside, until the next Configure.
  void ReleaseBudget();

  // Returns a noised answer that the ledger has recorded, and refuses the tasks
  // that the run's plan does not have. It runs the earlier stages only if it
  // protects whole clients; to protect rows, it calls the trainer itself.
  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override;
  bool IsPrivate() const override { return true; }

  // Returns the counts with noise.
  absl::StatusOr<Tally> Release(SurveyCounts exact,
                                const NoiseSharing& sharing);

 private:
  // Makes an answer with the batches and noise of a key, and returns its
  // digest.
  using Draw =
      absl::FunctionRef<absl::StatusOr<std::string>(const std::string& key)>;

  DpClient(PrivacySetup setup, std::unique_ptr<Ledger> ledger);

  static absl::StatusOr<std::unique_ptr<DpClient>> Open(PrivacySetup setup);

  absl::Status Admit(const v1::RunConfig& config, Stage stage,
                     absl::string_view model_file);
  absl::Status AdmitOwn(const v1::RunConfig& config, Stage stage,
                        absl::string_view model_file);

  absl::StatusOr<TaskOutput> TrainRows(TaskInput& input,
                                       const NoiseSharing& sharing);
  absl::StatusOr<TaskOutput> TrainClient(TaskInput& input, Earlier earlier,
                                         const NoiseSharing& sharing);
  absl::StatusOr<TaskOutput> Evaluate(TaskInput& input,
                                      const NoiseSharing& sharing);
  absl::StatusOr<TaskOutput> NoiseSums(TaskInput& input, Earlier earlier,
                                       const NoiseSharing& sharing);

  // These start the digest of everything that an answer depends on.
  Transcript DescribeWork(const GaussianMechanism& mechanism) const;
  Transcript DescribeTask(const GaussianMechanism& mechanism,
                          const TaskInput& input) const;

  // Returns the digest that identifies the noise of a client-level update.
  absl::StatusOr<std::string> StartClientUpdate(const std::string& task);

  // Calls `draw` until its answer is a repeat or has been charged. `input` is
  // null in a survey.
  absl::Status DrawAndCharge(std::string noise, v1::LedgerCharge charge,
                             const TaskInput* input, Draw draw);
  absl::StatusOr<Ledger::Outcome> Charge(const v1::LedgerCharge& charge,
                                         const TaskInput* input);
  absl::StatusOr<Tally> ReleaseCounts(Transcript work, v1::LedgerCharge charge,
                                      const TaskInput* input,
                                      const GaussianMechanism& mechanism,
                                      const Tally& exact);

  const PrivacySetup setup_;
  const std::unique_ptr<Ledger> ledger_;
  // If `ledger_` is a data set's, this keeps the budget of the whole site.
  std::unique_ptr<DpClient> site_;
  std::optional<LedgerRequest> request_;  // Once Configure has succeeded.
  std::unique_ptr<BudgetHold> hold_;      // Only if the site has a limit.
  DpPlan plan_;                           // It plans nothing in a survey.
  bool classifies_ = true;
  bool waits_for_disk_ = true;  // A peer cannot cancel its task.
  std::mutex peer_mu_;
  std::string settings_;  // A digest of the run and its configuration.
  // A client-level trainer has begun a new task since the last answer.
  bool interrupted_ = false;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_DP_CLIENT_H_
