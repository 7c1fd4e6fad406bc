// One run of a host, from its submission to its end, and what its driver is
// given of a client: the way back, and numbers that keep the driver alive.
#ifndef PARLEY_SERVER_HOST_PARTS_HOSTED_RUN_H_
#define PARLEY_SERVER_HOST_PARTS_HOSTED_RUN_H_

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/time/time.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/run.pb.h"
#include "server/host/address_file.h"
#include "server/host/parts/lobby.h"
#include "server/run/run_driver.h"
#include "server/run/status_board.h"

namespace parley {

// Keeps a run's driver alive. Dropping the last one has the driver destroyed.
using DriverRef = std::shared_ptr<const void>;

enum class RunStage {
  kQueued,
  kStarting,  // Its driver is being made.
  kActive,    // It accepts clients.
  kEnding,    // It accepts no more clients, and writes its files.
  kEnded,
};

// The record of one run. RunTable owns it, and shares it with the sessions,
// watchers and closures that refer to the run. The host's mutex guards all
// fields that change, unless they are thread-safe themselves.
struct HostedRun : std::enable_shared_from_this<HostedRun> {
  static constexpr absl::Duration kPatienceForClients = absl::Minutes(1);

  // Both read the run's times from its folder.
  static std::shared_ptr<HostedRun> Queued(v1::RunConfig config,
                                           std::string folder, bool resume,
                                           const std::string& submitted_by);
  static std::shared_ptr<HostedRun> Ended(v1::RunStatus status);

  // Returns whether the run lacks clients, so that others do not wait for it.
  bool IsStuck() const {
    return status.no_client_fits() || status.blocked() ||
           status_time >= lacks_clients_since + kPatienceForClients;
  }
  // Stores what the driver has reported. A waiting run reports every 10 s.
  void SetStatus(const v1::RunStatus& latest, absl::Time now);
  bool IsStuckInSurvey() const { return surveying && IsStuck(); }
  // Returns the final status of a run that ends before it has started.
  v1::RunStatus FinalStatus(v1::RunState state, std::string detail) const;
  void ShowWaitForDiskSpace();

  // These do not change.
  std::string name;
  std::string folder;
  bool resume = false;
  std::string submitted_by;  // As in RunStatus.
  v1::Cohort cohort;
  std::string dataset;                     // Its data.dataset.
  std::optional<v1::FinishedFleet> fleet;  // As FinishedFleetOf.

  v1::RunConfig config;  // Until its driver takes it. On the setup sequence.
  RunStage stage = RunStage::kQueued;
  std::atomic<bool> takes_clients = false;  // The stage is kActive.
  std::string stop_reason;  // Of a request to stop during kStarting.

  v1::RunStatus status;    // The latest, which is final in kEnded.
  absl::Time status_time;  // When the driver reported it.
  absl::Time lacks_clients_since = absl::InfiniteFuture();
  std::string wait_reason;  // If set, it is shown as the status's detail.
  StatusBoard watchers;

  // Only RunSupervisor changes the rest.
  std::unique_ptr<RunDriver> driver;
  // The driver of its survey, after `driver` has replaced it. Transports may
  // still be calling it.
  std::unique_ptr<RunDriver> retired;
  std::atomic<bool> surveying = false;  // `driver` is that of a survey.
  // While the survey's driver is being replaced, a request to stop waits here.
  bool handing_over = false;
  std::function<void(RunDriver&)> deferred_stop;
  std::unique_ptr<AddressFile> address;  // Lives as long as the driver.
  DriverRef ref;  // In a queue, it is dropped when the run has ended.
};

using RunPtr = std::shared_ptr<HostedRun>;

// A client's session at one run. Says in what passes that the host has further
// runs, and gives the client back where the run ended before it let it in.
class HostedSink final : public SessionSink {
 public:
  // `on_close` is called once, on the run's sequence: with the guest where it
  // comes back, else null.
  using OnClose = std::function<void(const Guest* back)>;
  HostedSink(std::shared_ptr<HostedRun> run, DriverRef ref, bool more_runs,
             Guest guest, OnClose on_close)
      : run_(std::move(run)),
        ref_(std::move(ref)),
        more_runs_(more_runs),
        guest_(std::move(guest)),
        on_close_(std::move(on_close)) {}

  void Send(v1::ServerMessage message) override;
  void SendAhead(v1::ServerMessage message) override;
  void SendWithChunks(v1::ServerMessage message, SharedChunks chunks) override {
    guest_.sink->SendWithChunks(std::move(message), std::move(chunks));
  }
  void Close(const absl::Status& status) override;

 private:
  const std::shared_ptr<HostedRun> run_;
  const DriverRef ref_;
  const bool more_runs_;
  const Guest guest_;
  const OnClose on_close_;
  // On the run's sequence.
  bool registered_ = false;
  bool comes_back_ = false;
  std::optional<v1::ServerMessage> goodbye_;  // until Close says why
};

// As given, and holding the driver meanwhile.
std::unique_ptr<ChunkSource> Hold(std::unique_ptr<ChunkSource> source,
                                  DriverRef ref);
std::unique_ptr<ChunkSink> Hold(std::unique_ptr<ChunkSink> sink, DriverRef ref);

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_PARTS_HOSTED_RUN_H_
