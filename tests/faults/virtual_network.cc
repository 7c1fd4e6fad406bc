#include "tests/faults/virtual_network.h"

#include <algorithm>

namespace parley {
namespace {

Way Back(Way way) {
  return way == Way::kToClient ? Way::kToCoordinator : Way::kToClient;
}

}  // namespace

// ------------------------------------------------------------------- machines

void VirtualMachine::Slow(absl::Duration latency, absl::Duration d) {
  latency_ = latency;
  slow_until_ = world_->Now() + d;
}

absl::Time VirtualMachine::OpenAt(Way way) const {
  const auto open = open_.find(way);
  return open == open_.end() ? absl::InfinitePast() : open->second;
}

absl::Duration VirtualMachine::latency() const {
  return world_->Now() < slow_until_ ? latency_ : absl::Milliseconds(1);
}

bool VirtualMachine::Breaks(double probability) {
  return world_->Now() < shaken_until_ && rng_.Uniform() < probability;
}

std::optional<int64_t> VirtualMachine::BreakTransferAfter() {
  if (!Breaks(0.5)) return std::nullopt;
  return static_cast<int64_t>(rng_.Below(2));
}

// ------------------------------------------------------------------- sessions

// Both ends of one connection. Shared by the client's handle and all that is
// under way.
class VirtualSession final
    : public SessionListener,
      public std::enable_shared_from_this<VirtualSession> {
 public:
  VirtualSession(VirtualNetwork* network, VirtualNetwork::Start* start,
                 std::shared_ptr<VirtualPort> port, SessionListener* client)
      : network_(network),
        start_(start),
        port_(std::move(port)),
        client_(client) {}

  void Open() {
    server_ = network_->LinkOf(start_, port_->machine)->OpenSession("", this);
  }
  void FromClient(v1::ClientMessage message) {
    if (!port_->dead) network_->tap_->OnSend(*port_, message);
    if (port_->dead) return;
    Pass(Way::kToCoordinator, [this, message = std::move(message)]() mutable {
      if (server_ == nullptr) return;
      if (!start_->gone) network_->tap_->OnArrival(*port_, message);
      server_->Send(std::move(message));
    });
  }
  void ClientHangsUp() {
    client_ = nullptr;
    Pass(Way::kToCoordinator, [this] { server_.reset(); });
  }

  // From the coordinator.
  void OnMessage(v1::ServerMessage message) override {
    if (start_->gone) return;
    Pass(Way::kToClient, [this, message = std::move(message)]() mutable {
      if (client_ == nullptr) return;
      if (!port_->dead) network_->tap_->OnReceive(*port_, message);
      client_->OnMessage(std::move(message));
    });
  }
  void OnClosed(const absl::Status& status) override {
    if (start_->gone) return;
    Pass(Way::kToClient, [this, status] { TellClient(status); });
  }

  void BreakIn(absl::Duration d) {
    network_->world_->RunAt(network_->world_->Now() + d,
                            [self = shared_from_this()] { self->Break(); });
  }
  void DropServer() { server_.reset(); }

  const VirtualNetwork::Start* start() const { return start_; }
  const VirtualPort* port() const { return port_.get(); }

 private:
  template <typename F>
  void Pass(Way way, F f) {
    World* const world = network_->world_;
    const VirtualMachine& machine = *port_->machine;
    const absl::Time now = world->Now();
    const absl::Time open = machine.OpenAt(way);
    // Without its acknowledgement it counts as lost, too.
    if (std::max(open, machine.OpenAt(Back(way))) >
        now + VirtualNetwork::kUserTimeout) {
      BreakIn(VirtualNetwork::kUserTimeout);
    }
    absl::Time& last = last_[way];
    last = std::max(last, std::max(now, open) + machine.latency());
    world->RunAt(last, [self = shared_from_this(), f = std::move(f)]() mutable {
      if (!self->broken_) f();
    });
  }

  void Break() {
    if (std::exchange(broken_, true)) return;
    TellClient(absl::UnavailableError("the connection broke"));
    // The other end finds out by itself where the link is cut.
    const bool cut =
        port_->machine->OpenAt(Way::kToCoordinator) > network_->world_->Now();
    network_->world_->RunAt(
        network_->world_->Now() +
            (cut ? VirtualNetwork::kUserTimeout : absl::Milliseconds(1)),
        [self = shared_from_this()] { self->server_.reset(); });
  }
  void TellClient(const absl::Status& status) {
    if (port_->dead) return;
    if (SessionListener* const client = std::exchange(client_, nullptr)) {
      client->OnClosed(status);
    }
  }

  VirtualNetwork* const network_;
  VirtualNetwork::Start* const start_;
  const std::shared_ptr<VirtualPort> port_;
  SessionListener* client_;  // null once its end is gone
  std::unique_ptr<ClientSession> server_;
  std::map<Way, absl::Time> last_;  // message
  bool broken_ = false;
};

namespace {

class SessionHandle final : public ClientSession {
 public:
  explicit SessionHandle(std::shared_ptr<VirtualSession> session)
      : session_(std::move(session)) {}
  ~SessionHandle() override { session_->ClientHangsUp(); }
  void Send(v1::ClientMessage message) override {
    session_->FromClient(std::move(message));
  }

 private:
  const std::shared_ptr<VirtualSession> session_;  // with what is under way
};

// One that never gets through.
class LostTransfer final : public Transfer {
 public:
  LostTransfer(World* world, absl::Duration after,
               CoordinatorTransport::Done done)
      : done_(std::make_shared<CoordinatorTransport::Done>(std::move(done))) {
    world->RunAt(world->Now() + after, [done = done_] {
      if (*done) {
        std::move(std::exchange(*done, nullptr))(
            absl::UnavailableError("the connection broke"));
      }
    });
  }
  ~LostTransfer() override { *done_ = nullptr; }

 private:
  const std::shared_ptr<CoordinatorTransport::Done> done_;  // with its event
};

// Shows each chunk to the tap.
class TappedUpload final : public Transfer, private ChunkSource {
 public:
  TappedUpload(CoordinatorTransport* link, NetworkTap* tap,
               const VirtualPort* port, const v1::TransferHeader& header,
               ChunkSource* source, CoordinatorTransport::Done done)
      : tap_(tap),
        port_(port),
        task_(header.task()),
        source_(source),
        transfer_(link->Upload(header, this, std::move(done))) {}

 private:
  std::optional<ChunkView> Next() override {
    const std::optional<ChunkView> chunk = source_->Next();
    if (chunk) tap_->OnChunk(*port_, task_, *chunk);
    return chunk;
  }

  NetworkTap* const tap_;
  const VirtualPort* const port_;
  const v1::TaskId task_;
  ChunkSource* const source_;
  const std::unique_ptr<Transfer> transfer_;
};

}  // namespace

// ------------------------------------------------------------------ transports

class VirtualTransport final : public CoordinatorTransport {
 public:
  VirtualTransport(VirtualNetwork* network, std::shared_ptr<VirtualPort> port)
      : network_(network), port_(std::move(port)) {}

  std::unique_ptr<ClientSession> OpenSession(
      const std::string& /*address*/, SessionListener* listener) override {
    auto session = std::make_shared<VirtualSession>(
        network_, network_->starts_.back().get(), port_, listener);
    network_->sessions_.push_back(session);
    session->Open();
    return std::make_unique<SessionHandle>(std::move(session));
  }
  std::unique_ptr<Transfer> Download(const v1::DownloadRequest& request,
                                     ChunkSink* sink, Done done) override {
    if (IsCut()) return Lose(std::move(done));
    return Link()->Download(request, sink, std::move(done));
  }
  std::unique_ptr<Transfer> Upload(const v1::TransferHeader& header,
                                   ChunkSource* source, Done done) override {
    if (!port_->dead) network_->tap_->OnUpload(*port_);
    if (IsCut()) return Lose(std::move(done));
    return std::make_unique<TappedUpload>(Link(), network_->tap_, port_.get(),
                                          header, source, std::move(done));
  }

 private:
  InProcessTransport* Link() {
    return network_->LinkOf(network_->starts_.back().get(), port_->machine);
  }
  bool IsCut() const {
    const absl::Time now = network_->world_->Now();
    return port_->dead || port_->machine->OpenAt(Way::kToClient) > now ||
           port_->machine->OpenAt(Way::kToCoordinator) > now;
  }
  std::unique_ptr<Transfer> Lose(Done done) {
    return std::make_unique<LostTransfer>(
        network_->world_, VirtualNetwork::kUserTimeout, std::move(done));
  }

  VirtualNetwork* const network_;
  const std::shared_ptr<VirtualPort> port_;
};

// --------------------------------------------------------------------- network

VirtualNetwork::~VirtualNetwork() = default;

void VirtualNetwork::Listen(Coordinator* coordinator) {
  starts_.push_back(std::make_unique<Start>(Start{coordinator}));
}

void VirtualNetwork::Vanish(absl::Duration notice) {
  Start* const start = starts_.back().get();
  start->gone = true;
  EachSession([&](VirtualSession& session) {
    if (session.start() == start) session.BreakIn(notice);
  });
  Listen(nullptr);
}

void VirtualNetwork::Vanish(VirtualPort* port, absl::Duration notice) {
  port->dead = true;
  EachSession([&](VirtualSession& session) {
    if (session.port() != port) return;
    world_->RunAt(
        world_->Now() + notice,
        [session = session.shared_from_this()] { session->DropServer(); });
  });
}

void VirtualNetwork::HangUp() {
  EachSession([](VirtualSession& session) { session.DropServer(); });
}

void VirtualNetwork::EachSession(
    const std::function<void(VirtualSession&)>& f) {
  std::erase_if(sessions_, [&](const std::weak_ptr<VirtualSession>& weak) {
    const std::shared_ptr<VirtualSession> session = weak.lock();
    if (session != nullptr) f(*session);
    return session == nullptr;
  });
}

InProcessTransport* VirtualNetwork::LinkOf(Start* start,
                                           VirtualMachine* machine) {
  std::unique_ptr<InProcessTransport>& link = start->links[machine];
  if (link == nullptr) {
    link = std::make_unique<InProcessTransport>(
        InProcessTransport::Options{.world = world_,
                                    .coordinator = start->coordinator,
                                    .client = machine->name(),
                                    .faults = machine});
  }
  return link.get();
}

std::unique_ptr<CoordinatorTransport> VirtualNetwork::MakeTransport(
    std::shared_ptr<VirtualPort> port) {
  return std::make_unique<VirtualTransport>(this, std::move(port));
}

}  // namespace parley
