// Runs the round machine: brings it what happens, does what it wants done.
#ifndef PARLEY_SERVER_ROUND_ROUND_DRIVER_H_
#define PARLEY_SERVER_ROUND_ROUND_DRIVER_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/files/safetensors.h"
#include "server/round/model_store.h"
#include "server/round/round_machine.h"
#include "server/round/round_observer.h"
#include "server/round/sum_store.h"
#include "server/run/basic_driver.h"
#include "server/run/step_loop.h"
#include "server/run/work_lane.h"
#include "server/store/run_store.h"
#include "server/transfer/transfer_driver.h"

namespace parley {

class MessageRelay;

// Evaluates the model after a round at the coordinator.
using CentralEvaluation = absl::AnyInvocable<event::CentrallyEvaluated(
    int64_t round, const ParameterVector& model)>;

// The parts of a run, which server/assembly chooses.
struct RoundDriverOptions : BasicDriverOptions {
  std::unique_ptr<RunStore> store;  // Null if the run has no folder.
  // The driver adds what follows from the other options and from the store.
  RoundMachineOptions machine;
  ProgramFactory make_program;
  std::vector<Codec> upload_codecs;  // By fragment, if updates are coded.
  std::unique_ptr<ModelStore> model;
  std::unique_ptr<SumStore> sums;       // Null if the program seals no sums.
  FileNotes notes;                      // For the model's file.
  std::shared_ptr<MessageRelay> relay;  // Null unless the run has `messages`.

  // All functions below may be null. The configuration that they get is the
  // driver's, and lives as long as it does.
  absl::AnyInvocable<Observers(const v1::RunConfig&, ObserverHost*)>
      make_observers;
  // These two may block; `prepare` is called before the first round. If they
  // return Aborted or Cancelled, the run stops instead of failing.
  absl::AnyInvocable<absl::Status(const v1::RunConfig&)> prepare;
  CentralEvaluation evaluate;
  // Runs on the driver's sequence and must not block.
  absl::AnyInvocable<void(const RoundReport&)> on_round;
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
  // Opens the run's files. Returns the errors of the file system.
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
  // Takes the parts that it keeps out of `options`.
  explicit RoundDriver(RoundDriverOptions& options);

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
  void Perform(effect::Deliver& e);
  void Perform(effect::DeliverSum& e);
  void Perform(effect::Presence& e);
  void Perform(effect::HandOver&) { PARLEY_CHECK(false); }  // a survey's

  // Calls the observers from `first` on, one after another, and then `done`.
  using ObserverCall = std::function<void(RoundObserver&, const OnDone&)>;
  void CallObservers(size_t first, const ObserverCall& call,
                     const OnDone& done);
  void RunFreeing(Closure job, Closure done);  // gives staging room back
  void SettleUpdates();
  void AggregateOnceUnread(bool patient);
  // Stops the run if `status` is an interruption. If it is Aborted, clients
  // wait for the run to be resumed.
  void StopIfInterrupted(const absl::Status& status);
  void PrepareObservers();
  absl::Status WriteModel();

  absl::AnyInvocable<void(const RoundReport&)> on_round_;
  absl::AnyInvocable<absl::Status(const v1::RunConfig&)> prepare_;
  CentralEvaluation evaluate_;
  Observers observers_;
  FileNotes notes_;                            // of the model's file
  const std::unique_ptr<ModelStore> model_;    // on compute_, read by downloads
  const std::unique_ptr<SumStore> sums_;       // may be null
  const std::shared_ptr<MessageRelay> relay_;  // May be null.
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
  const uint64_t start_hash_;  // Of the model with which this process began.
  bool has_moved_;             // An aggregation has given another model.
  int64_t aggregations_ = 0;
  // One round in which a user's own functions report neither steps nor metrics
  // only tries the connections, so its model need not change.
  bool has_trained_ = false;
  PartHolders parts_;    // as the journal has them
  Warnings unreported_;  // Warnings for the next report.
  bool warned_of_model_ = false;

  WorkLane compute_;
  SequenceTimer patience_timer_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ROUND_ROUND_DRIVER_H_
