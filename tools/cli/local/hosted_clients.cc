#include "tools/cli/local/hosted_clients.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "client/program/bridge_dp_sgd.h"
#include "client/program/rendezvous_peer.h"
#include "client/session/config_trainer.h"
#include "client/session/hooks.h"
#include "client/session/session_driver.h"
#include "client/state/identity.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/features/client_features.h"
#include "common/files/file_io.h"
#include "server/program/local_clients.h"
#include "server/store/run_store.h"
#include "tools/cli/local/local_network.h"
#include "tools/cli/local/worker_pool.h"
#include "tools/sim/client_name.h"

namespace parley {
namespace {

// Runs the same session for each client as parley-client does. A client has its
// state in clients/NAME of the run's folder, and no thread of its own.
class HostedClients final : public LocalClients {
 public:
  explicit HostedClients(v1::LocalClients described)
      : described_(std::move(described)), workers_(described_) {}

  absl::Status Start(const Host& host) override {
    host_ = host;
    const int parts = host.config->data().partition().parts();
    if (is_built_in()) {
      if (!host.config->data().has_train()) {
        return absl::InvalidArgumentError(
            "built-in clients need data.train in the run file");
      }
      for (int part = 0; part < parts; ++part)
        described_.add_client()->set_name(ClientNameOf(part, parts));
    }
    if (!is_built_in() && !MayBeSurveyed()) features_ = NeededFeatures();
    // Most of these threads only wait for a worker. With a few for each, a busy
    // worker seldom holds up the tasks of a free one.
    const int threads = is_built_in() ? UsableCores() : 4 * workers_.size();
    session_work_.emplace(threads);
    // A session may wait for its peer, so they cannot share threads.
    if (host.config->has_gossip()) peer_work_.emplace(threads);
    network_.emplace(host, described_.client_size());
    for (int index = 0; index < described_.client_size(); ++index)
      PARLEY_RETURN_IF_ERROR(AddClient(index));
    has_started_ = true;
    host.control->Post([this] { StartFrom(0); });
    return absl::OkStatus();
  }

  void Stop() override {
    if (has_started_) {
      host_.control->Post([this] {
        is_stopping_ = true;
        for (size_t i = 0; i < started_; ++i)
          clients_[i].session->Stop("the run is over");
        NotifyIfAllEnded();
      });
      all_ended_.WaitForNotification();
      network_->Flush();
    }
    for (Client& client : clients_) client.session.reset();
    for (Client& client : clients_) client.peer.reset();
    // Transfers that are under way refer to the transports.
    if (network_) network_->Flush();
    session_work_.reset();
    peer_work_.reset();
  }

 private:
  struct Client {
    std::unique_ptr<CoordinatorTransport> transport;
    std::unique_ptr<PeerHost> peer;  // Null unless the run has gossip.
    std::unique_ptr<SessionDriver> session;
  };

  bool is_built_in() const { return workers_.size() == 0; }

  // A survey changes the run's settings, and with them its required features.
  bool MayBeSurveyed() const {
    return host_.config->privacy().has_dp() ||
           std::ranges::any_of(described_.client(), [](const auto& client) {
             return !client.data().empty();
           });
  }

  // Returns the features of a session that this run requires. The copies of the
  // full list would be a quarter of each client's memory.
  std::vector<std::string> NeededFeatures() const {
    const std::vector<std::string> own = TrainerIndependentFeatureNames();
    std::vector<std::string> needed;
    for (const ClientFeature& feature : RequiredFeatures(*host_.config)) {
      if (std::ranges::count(own, feature.name) > 0)
        needed.push_back(feature.name);
    }
    return needed;
  }

  SessionDriverOptions OptionsOf(int index) {
    const v1::LocalClients::Client& client = described_.client(index);
    SessionDriverOptions options;
    options.servers = {"coordinator"};
    options.name = client.name();
    options.incarnation = incarnation_;
    options.software = absl::StrCat("parley ", kVersion, " in this process");
    options.state_folder =
        absl::StrCat(host_.folder, "/clients/", client.name());
    options.fetches_model = false;
    options.log = std::bind_front(&HostedClients::Report, this, client.name());
    if (is_built_in()) {
      options.wants_part = true;
      options.has_final_loss = true;
      options.part = index;
      return options;
    }
    options.labels.insert(client.labels().begin(), client.labels().end());
    options.trainer_features.emplace(client.features().begin(),
                                     client.features().end());
    options.only_features = features_;
    options.evaluate_only = !client.trains();
    options.train_only = !client.evaluates();
    options.own_data = client.data();
    if (client.data().empty()) {
      options.count =
          std::bind_front(CountScriptsUnits, workers_.BridgeOf(index), index);
    } else {
      HooksOf<SessionHooks>().tables.answer_surveys_from(client.data(),
                                                         options);
    }
    return options;
  }

  absl::StatusOr<std::unique_ptr<Trainer>> MakeTrainerOf(
      int index, const v1::RunConfig& config, std::optional<int32_t> part) {
    if (is_built_in()) return MakeConfigTrainer(config, part, /*own_data=*/"");
    return workers_.MakeTrainer(index, described_.client(index), config);
  }

  absl::Status AddClient(int index) {
    SessionDriverOptions options = OptionsOf(index);
    // Creating a folder waits for the disk, and most scripts keep no state.
    if (is_built_in() || peer_work_)
      PARLEY_RETURN_IF_ERROR(MakeFolders(options.state_folder));
    Client& client = clients_.emplace_back();
    client.transport = network_->MakeTransport(options.name);
    if (peer_work_) {
      RendezvousPeerOptions peer;
      peer.save_model = absl::StrCat(host_.folder, "/", kModelFile);
      peer.state = options.state_folder;
      peer.no_results = true;
      peer.max_model_bytes = options.max_model_bytes;
      peer.clock = host_.clock;
      peer.make_endpoint = [this, index] {
        return network_->MakeEndpoint(index);
      };
      peer.control = host_.control;
      peer.work = &*peer_work_;
      client.peer = MakeRendezvousPeer(std::move(peer));
    }
    PARLEY_ASSIGN_OR_RETURN(
        client.session,
        SessionDriver::Create(
            std::move(options),
            {client.transport.get(), host_.clock, host_.control,
             &*session_work_, client.peer.get()},
            std::bind_front(&HostedClients::MakeTrainerOf, this, index)));
    return absl::OkStatus();
  }

  // The clients start one after another, because a coordinator takes only a
  // limited number of sessions that have not registered yet.
  void StartFrom(size_t index) {
    if (is_stopping_ || index == clients_.size()) return;
    ++started_;
    clients_[index].session->Start([this, index](const absl::Status& status) {
      OnEnded(static_cast<int>(index), status);
    });
    host_.control->Post([this, index] { StartFrom(index + 1); });
  }

  void OnEnded(int index, const absl::Status& status) {
    ++ended_;
    if (!status.ok() || ended_ == clients_.size()) {
      v1::BridgeRequest request;
      request.mutable_client_end()->set_client(described_.client(index).name());
      *request.mutable_client_end()->mutable_outcome() = BridgeExitOf(status);
      host_.script->Notify(request);
    }
    NotifyIfAllEnded();
  }

  void NotifyIfAllEnded() {
    if (is_stopping_ && ended_ == started_) all_ended_.Notify();
  }

  // The script would drown in the routine lines of thousands of clients.
  void Report(const std::string& name, LogLevel level,
              absl::string_view text) const {
    if (level == LogLevel::kInfo) return;
    v1::BridgeRequest request;
    request.mutable_client_log()->set_text(absl::StrCat(name, ": ", text));
    request.mutable_client_log()->set_error(level == LogLevel::kError);
    host_.script->Notify(request);
  }

  v1::LocalClients described_;
  WorkerPool workers_;
  const uint64_t incarnation_ = NewIncarnation();
  Host host_;
  std::optional<std::vector<std::string>> features_;  // Unset means all.
  std::optional<ThreadPool> session_work_;
  std::optional<ThreadPool> peer_work_;
  std::optional<LocalNetwork> network_;
  std::vector<Client> clients_;
  bool has_started_ = false;
  absl::Notification all_ended_;

  // These belong to the control thread.
  size_t started_ = 0;
  size_t ended_ = 0;
  bool is_stopping_ = false;
};

}  // namespace

int LocalClientsCommand(int argc, const char* const* argv) {
  v1::LocalClients described;
  const absl::StatusOr<std::string> bytes = ReadWhole(argv[0]);
  if (!bytes.ok() || !described.ParseFromString(*bytes)) {
    LogError(kLocalClientsFlag, ": cannot read the clients from ", argv[0]);
    return EXIT_FAILURE;
  }
  std::vector<std::string> words(argv, argv + argc);
  words[0] =
      "parley-server";  // Its usage errors are about that program's flags.
  std::vector<char*> arguments(words.size());
  std::ranges::transform(words, arguments.begin(),
                         [](std::string& word) { return word.data(); });
  HostedClients clients(std::move(described));
  return LocalServerMain(argc, arguments.data(), &clients);
}

}  // namespace parley
