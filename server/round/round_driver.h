// Runs the round machine: brings it what happens, does what it wants done.
#ifndef PARLEY_SERVER_ROUND_ROUND_DRIVER_H_
#define PARLEY_SERVER_ROUND_ROUND_DRIVER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/files/safetensors.h"
#include "server/observers/round_observer.h"
#include "server/round/model_store.h"
#include "server/round/round_machine.h"
#include "server/round/run_model.h"
#include "server/run/basic_driver.h"
#include "server/run/step_loop.h"
#include "server/run/work_lane.h"
#include "server/store/run_store.h"
#include "server/transfer/transfer_driver.h"

namespace parley {

struct RoundDriverOptions : BasicDriverOptions {
  bool durable = true;  // If it is false, a power failure may lose the run.
  std::vector<CustomStrategy> strategies = {};
  Bridge* bridge = nullptr;      // To the script, if there is one; borrowed.
  Executor* parallel = nullptr;  // Splits the work by range; may be null.
  // Runs on the driver's sequence and must not block.
  absl::AnyInvocable<void(const RoundReport&)> on_round = {};
  // These are as in RoundMachineOptions.
  std::vector<v1::RoundOpened> script = {};
  bool started = false;
  absl::Duration linger = {};
};

// Create, Start, let transports bring clients, Wait. Thread-safe. Transports
// must be gone, with all their sources and sinks, before it is destroyed; in
// virtual time it is destroyed before Start or after on_end.
//
// All runs on one sequence but the numbers, which are folded, evaluated and
// written elsewhere: `compute_` is for the model, WriteFile waits for the disk.
class RoundDriver final : public BasicDriver,
                          private TransferDriver::Host,
                          private ObserverHost {
 public:
  // Makes or loads the start model, locks the folder, opens its files. Errors
  // as CheckNeedsNoScript, MakeRunModel and RunStore::Open.
  static absl::StatusOr<std::unique_ptr<RoundDriver>> Create(
      RoundDriverOptions options);
  ~RoundDriver() override;

  // The model as it is; stays as it is once the run is over.
  const ParameterVector& model() const override { return *model_->model(); }
  const ParameterSpec& spec() const { return model_->spec(); }

  void OpenDownload(const v1::DownloadRequest& request, DownloadReady ready,
                    BreakOff break_off) override;
  void OpenUpload(const v1::TransferHeader& header, UploadReady ready,
                  BreakOff break_off) override;

 private:
  RoundDriver(RoundDriverOptions options, RunModel model,
              std::unique_ptr<ModelStore> model_store,
              std::unique_ptr<RunStore> store);

  void Post(Closure f) override { OnSequence(std::move(f)); }
  // All below on the sequence.
  void OnTransferEvent(TransferEvent event) override;
  SharedTensors Tensors(const std::vector<std::string>& names) override;
  bool FreeSpace() override;
  void Say(LogLevel level, std::string text) override {
    BasicDriver::Say(level, text);
  }
  void Compute(Closure job, Closure done) override;
  void Write(std::function<absl::Status()> write, OnDone done) override;

  void Bring(RunEvent event) override;
  void OnStart() override;
  void OnRoom() override { AggregateOnceUnread(true); }
  void Handle(RoundEvent event);
  using BasicDriver::Perform;
  void Perform(effect::Send& e);
  void Perform(effect::StatusChanged& e);
  void Perform(effect::Fold& e);
  void Perform(effect::Aggregate& e);
  void Perform(effect::DiscardAggregate& e);
  void Perform(effect::SealSum& e);
  void Perform(effect::OpenSum& e);
  void Perform(effect::WriteResult& e) {
    WriteResult(e.file, std::move(e.contents));
  }
  void Perform(effect::EvaluateCentrally& e);
  void Perform(effect::Observe& e);
  void Perform(effect::Record& e);
  void Perform(effect::ReportRound& e);
  void Perform(effect::WriteCheckpoint& e);
  void Perform(effect::EndRun& e);
  void Perform(effect::HandOver&) { PARLEY_CHECK(false); }  // a survey's

  // Calls the observers from `first` on, one after another, and then `done`.
  using ObserverCall = std::function<void(RoundObserver&, const OnDone&)>;
  void CallObservers(size_t first, const ObserverCall& call,
                     const OnDone& done);
  void RunFreeing(Closure job, Closure done);  // gives staging room back
  void SettleUpdates();
  void AggregateOnceUnread(bool patient);
  // Stops the run if a call's status says that the script has ended or was
  // interrupted. In the first case, clients wait for the run to be resumed.
  void StopWithScript(const absl::Status& status);
  void PrepareObservers();
  absl::Status WriteModel();

  absl::AnyInvocable<void(const RoundReport&)> on_round_;
  const std::unique_ptr<CentralEvaluator> evaluator_;  // may be null
  std::unique_ptr<ScriptFunctions> script_;  // on compute_; may be null
  std::vector<std::unique_ptr<RoundObserver>> observers_;
  FileNotes notes_;                          // of the model's file
  const std::unique_ptr<ModelStore> model_;  // on compute_, read by downloads
  MaskedSum* masked_ = nullptr;              // of model_, in a secure run
  const v1::Encoding down_;

  // On the sequence only, down to compute_.
  std::unique_ptr<RoundMachine> machine_;
  StepLoop<RoundEvent> loop_;
  TransferDriver transfers_;
  int64_t freeing_ = 0;  // jobs of RunFreeing under way
  std::vector<std::shared_ptr<StagedUpdate>> pending_;  // accumulated, in use

  // Copies of a task's payloads for inline messages, by their names.
  std::map<std::vector<std::string>, SharedChunks> inline_chunks_;
  int64_t writes_ = 0;                 // that read the model
  effect::Aggregate aggregate_ = {0};  // wanted; its round is 0 if none is
  bool aggregating_ = false;           // on compute_
  std::map<std::string, double> next_values_;  // of the last committed round
  PartHolders parts_;                          // as the journal has them

  WorkLane compute_;
  SequenceTimer patience_timer_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_DRIVER_H_
