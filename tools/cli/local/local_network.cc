#include "tools/cli/local/local_network.h"

#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "server/host/run_file_reader.h"
#include "tools/sim/in_process_transport.h"

namespace parley {
namespace {

// Adds the run's files, such as the initial model of gossip peers.
class LocalTransport final : public InProcessTransport {
 public:
  LocalTransport(Options options, std::string folder)
      : InProcessTransport(std::move(options)), folder_(std::move(folder)) {}

  absl::Status ReadModelFile(
      const std::string& /*run*/, v1::RunFile file, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view)> take) override {
    PARLEY_ASSIGN_OR_RETURN(const auto reader,
                            RunFileReader::Open(folder_, file, offset));
    while (true) {
      PARLEY_ASSIGN_OR_RETURN(const std::string piece, reader->Next());
      if (piece.empty()) return absl::OkStatus();
      PARLEY_RETURN_IF_ERROR(take(piece));
    }
  }

 private:
  const std::string folder_;
};

}  // namespace

// A peer's address has its index in the network in place of a host.
class LocalNetwork::Endpoint final : public PeerEndpoint {
 public:
  Endpoint(LocalNetwork* network, int index)
      : network_(*network), index_(index) {}

  absl::StatusOr<std::string> Listen(const std::string& /*server*/,
                                     PeerAcceptor* acceptor) override {
    SetAcceptor(acceptor);
    return absl::StrCat(index_, ":1");
  }

  void StopListening() override {
    SetAcceptor(nullptr);
    network_.Flush();
  }

  void Update(const v1::Membership& membership) override {
    MutexLock lock(mu_);
    for (const v1::Membership::Member& member : membership.member())
      addresses_[member.name()] = member.address();
  }

  std::string AddressOf(const std::string& name) override {
    MutexLock lock(mu_);
    return addresses_[name];
  }

  std::unique_ptr<PeerLink> Dial(const std::string& name,
                                 PeerLinkListener* listener) override {
    const std::string address = AddressOf(name);
    return network_.peers_.TransportOf(index_)->Dial(
        address.substr(0, address.find(':')), listener);
  }

 private:
  void SetAcceptor(PeerAcceptor* acceptor) {
    network_.host_.control->Post(
        [peers = &network_.peers_, index = index_, acceptor] {
          peers->Listen(index, acceptor);
        });
  }

  LocalNetwork& network_;
  const int index_;
  Mutex mu_;
  std::map<std::string, std::string> addresses_ GUARDED_BY(mu_);
};

LocalNetwork::LocalNetwork(LocalClients::Host host, int clients)
    : host_(std::move(host)), peers_({.world = this, .peers = clients}) {}

std::unique_ptr<CoordinatorTransport> LocalNetwork::MakeTransport(
    const std::string& name) {
  return std::make_unique<LocalTransport>(
      InProcessTransport::Options{
          .world = this, .coordinator = host_.coordinator, .client = name},
      host_.folder);
}

std::unique_ptr<PeerEndpoint> LocalNetwork::MakeEndpoint(int client) {
  return std::make_unique<Endpoint>(this, client);
}

void LocalNetwork::Flush() {
  absl::Notification flushed;
  host_.control->Post([&flushed] { flushed.Notify(); });
  flushed.WaitForNotification();
}

TimerId LocalNetwork::RunAt(absl::Time /*when*/, Closure f) {
  host_.control->Post(std::move(f));
  return 1;
}

}  // namespace parley
