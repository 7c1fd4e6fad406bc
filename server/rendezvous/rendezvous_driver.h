// Runs the rendezvous machine: brings it what happens, does what it wants done.
#ifndef PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_DRIVER_H_
#define PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_DRIVER_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/rendezvous/rendezvous_machine.h"
#include "server/run/basic_driver.h"
#include "server/run/step_loop.h"
#include "server/store/run_store.h"

namespace parley {

// Create, Start, let transports bring clients. Thread-safe. Transports must be
// gone before it is destroyed. Refuses all transfers.
class RendezvousDriver final : public BasicDriver {
 public:
  // InvalidArgument: a model that gossip cannot mix. Others as RunStore::Open.
  static absl::StatusOr<std::unique_ptr<RendezvousDriver>> Create(
      BasicDriverOptions options);
  ~RendezvousDriver() override;

  std::shared_ptr<RunRelay> FindRelay(const std::string& run) override;

 private:
  RendezvousDriver(BasicDriverOptions options, std::unique_ptr<RunStore> store,
                   RendezvousMachineOptions machine);

  void Bring(RunEvent event) override;
  void OnRoom() override;
  // Calls `then` once the rounds so far are on the disk.
  void SyncRounds(std::function<void()> then);
  void SendHeld();
  void Rejudge();
  using BasicDriver::Perform;
  void Perform(effect::Send& e);
  void Perform(effect::Record& e);
  void Perform(effect::TellRound& e);
  void Perform(effect::OfferAverage& e);
  void Perform(effect::RollBack& e);
  void Perform(effect::TakeResultPiece& e);
  void Perform(effect::SaveResult& e);
  void Perform(effect::StatusChanged& e);
  void Perform(effect::EndRun& e);
  // Scores the final average on data.test, which sites usually cannot read.
  absl::Status ScoreResult();

  const ParameterSpec spec_;
  const std::shared_ptr<RunRelay> relay_;

  // On the sequence only.
  RendezvousMachine machine_;
  StepLoop<RendezvousEvent> loop_;
  // What follows from a record that there is no room for.
  bool holds_ = false;
  int verdict_syncs_ = 0;     // Messages are also held during these.
  bool told_rounds_ = false;  // since the latest verdict
  std::vector<effect::Send> held_;
  std::string advice_;                       // to go with the reason of the end
  bool has_result_ = false;                  // A peer has sent the average.
  std::shared_ptr<ParameterVector> result_;  // while its pieces arrive
  bool peers_have_scored_ = false;           // They can read data.test.
  int64_t scored_round_ = 0;
  std::vector<int64_t> confusion_;
  std::map<std::string, double> scores_;       // Those of ScoreResult.
  absl::Time sync_at_ = absl::InfinitePast();  // of the metrics
};

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_DRIVER_H_
