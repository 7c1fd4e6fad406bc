// One run with its coordinator and its sites, in virtual time.
#ifndef PARLEY_TESTS_RULES_FEDERATION_H_
#define PARLEY_TESTS_RULES_FEDERATION_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "client/session/client_runs.h"
#include "common/files/fence.h"
#include "server/host/run_host.h"
#include "tests/faults/eavesdropper.h"
#include "tests/faults/virtual_network.h"
#include "tests/faults/virtual_process.h"
#include "tests/rules/virtual_app.h"
#include "tests/rules/virtual_peer.h"
#include "tests/support/faulty_disk.h"
#include "tests/support/inline_executor.h"

namespace parley::rules {

inline constexpr int kSiteRows = 60;

// How a site's client is started.
struct SiteOptions {
  // The rows of its CSV file, whose columns are `id` (from 0), `age`, `ward`
  // and the outcome `ill`. A longer file begins with the rows of a shorter one.
  int rows = kSiteRows;
  std::string site_file = "";
  TrainerFactory trainer = nullptr;  // Null for that of the workload.
};

// What has been observed of a site, over all starts of its client.
struct SiteTrace {
  std::string state_folder;
  std::string model_file;  // As in --save-model.
  // The tasks and surveys that it has received, and the gossip rounds in which
  // it has sent a model.
  int questions = 0;
  // Refusals and failures do not count. As in the site's record, a gossip peer
  // has one for sending models at all, and one for each round that it reports.
  int answers = 0;
  std::string log;
  std::optional<absl::Status> exit;  // Of its latest client.
};

// Returns the bytes of a model file's parameters, without the file's notes, or
// an empty string if the file cannot be read.
std::string ParameterBits(const std::string& path);

enum class Crash {
  // The process dies. Its files stay as written, and its connections are reset.
  kKill,
  // The machine loses all that it has not synced, and falls silent.
  kPowerLoss,
};

// The coordinator is set up as parley-server sets up a single run, and the
// sites as parley-client with --data, --state and --save-model. Time passes
// only in the Run methods. Only one object may exist at a time.
class Federation final : private NetworkTap, private PeerFaults {
 public:
  // `overrides` are as in --set. The run file's folder is root(). With
  // `has_standby`, the coordinator leads as it does with --standby.
  Federation(std::string run_file, std::vector<std::string> overrides,
             bool has_standby = false);
  ~Federation() override;

  // Starts or resumes the run, or returns the reason for refusing to do so.
  absl::Status StartCoordinator();
  // The coordinator loses power, and with it all that it has not synced.
  void CrashCoordinator();
  // The coordinator falls silent, and a standby begins the next term with the
  // files as they are. Fails as StartCoordinator does.
  absl::Status TakeOver();
  // Copies the run's folder as it is.
  void BackUpCoordinator();
  // The coordinator falls silent, and that copy replaces the run's folder.
  void RestoreBackup();
  // As `parley stop`.
  absl::Status StopRun();

  void StartSite(const std::string& name, const SiteOptions& options = {});
  void KillSite(const std::string& name);
  // Unlike KillSite, it may interrupt a call to the disk: the site's state
  // folder becomes a copy of what the crash leaves at this instant.
  void CrashSite(const std::string& name, Crash crash);
  // The process does nothing for so long, and then continues.
  void SuspendSite(const std::string& name, absl::Duration duration) {
    sites_.at(name).client->process.Pause(duration);
  }
  void SuspendCoordinator(absl::Duration duration) {
    coordinator().process.Pause(duration);
  }
  // The site's current client has no links to other peers while they are cut.
  void CutLinks(const std::string& name, bool cut) {
    peer_network_.CutOff(sites_.at(name).client->peer.index(), cut);
  }
  // Applies to the links that gossip peers open from now on.
  void set_peer_latency(absl::Duration latency) { peer_latency_ = latency; }
  VirtualMachine& machine(const std::string& name) {
    return *sites_.at(name).machine;
  }

  // Returns false if the run ends first, or takes an hour.
  bool RunUntil(absl::FunctionRef<bool()> done);
  void RunFor(absl::Duration duration);
  // Returns the final status, or the current one if the run takes an hour.
  v1::RunStatus RunToEnd();

  World& world() { return world_; }
  FaultyDisk& disk() { return disk_; }
  const std::string& root() const { return root_; }
  const std::string& run_folder() const { return run_folder_; }
  v1::RunStatus status() { return coordinator().host->Runs().front(); }
  bool has_ended() { return coordinator().end.has_value(); }
  const SiteTrace& site(const std::string& name) const {
    return sites_.at(name).trace;
  }
  // Returns null unless the workload has an app.
  const VirtualApp* app() const { return coordinators_.back()->app.get(); }

  // With privacy.secure_sum, returns an error if a site has sent a number
  // without a mask, or has helped to open one sum with two results.
  absl::Status CheckSecureSums() const;

 private:
  struct CoordinatorProcess {
    explicit CoordinatorProcess(World* world) : process(world) {}
    VirtualProcess process;
    std::unique_ptr<VirtualApp> app;
    std::unique_ptr<RunHost> host;
    std::optional<v1::RunStatus> end;
  };
  struct ClientProcess {
    ClientProcess(World* world, PeerNetwork* network, int index)
        : process(world), peer(&process, network, index) {}
    VirtualProcess process;
    VirtualPeer peer;
    int64_t gossip_round = 0;  // The latest in which it has sent a model.
    std::shared_ptr<VirtualPort> port;
    std::unique_ptr<ClientRuns> runs;
    bool done = false;
  };
  struct Site {
    std::unique_ptr<VirtualMachine> machine;
    ClientProcess* client = nullptr;
    SiteTrace trace;
  };

  static constexpr int kMaxClientStarts = 64;

  CoordinatorProcess& coordinator() { return *coordinators_.back(); }
  absl::Status BeginTerm();
  // Continues with the copy of the run's folder, so that whatever the
  // coordinator does until it is destroyed has no effect.
  void AbandonCoordinator();
  void DestroyCoordinator();
  // The others notice after `notice`.
  void Silence(ClientProcess& client, absl::Duration notice);
  void Advance(absl::Time until, absl::FunctionRef<bool()> done);
  void AwaitClients();

  void OnReceive(const VirtualPort& port,
                 const v1::ServerMessage& message) override;
  void OnSend(const VirtualPort& port,
              const v1::ClientMessage& message) override;
  void OnChunk(const VirtualPort& port, const v1::TaskId& task,
               const ChunkView& chunk) override;
  void OnUpload(const VirtualPort&) override {}
  void OnArrival(const VirtualPort&, const v1::ClientMessage&) override {}
  void Change(int from, int to, v1::PeerMessage* message) override;

  const std::string run_file_;
  const std::vector<std::string> overrides_;
  const std::string root_;
  std::string run_folder_;
  FaultyDisk disk_;
  std::unique_ptr<Fence> fence_;
  InlineExecutor pool_;
  World world_{&pool_};
  const absl::Time horizon_ = world_.Now() + absl::Hours(1);
  VirtualNetwork network_{&world_, this};
  absl::Duration peer_latency_ = absl::Milliseconds(20);
  // A client's index is its place in `clients_`.
  PeerNetwork peer_network_{
      {.world = &world_,
       .peers = kMaxClientStarts,
       .latency = [this](int, int) { return peer_latency_; },
       .faults = this}};

  bool secure_ = false;
  Eavesdropper eavesdropper_{/*state_folders=*/true};
  absl::Status leak_;

  std::map<std::string, Site> sites_;
  std::vector<std::unique_ptr<ClientProcess>> clients_;
  std::vector<std::unique_ptr<CoordinatorProcess>> coordinators_;
};

// Returns false if the run ends before it has completed this round.
bool RunToRound(Federation& run, int64_t round);

}  // namespace parley::rules

#endif  // PARLEY_TESTS_RULES_FEDERATION_H_
