// The links between clients and a coordinator that comes and goes, as TCP has
// them: what cannot pass waits, and a connection that gets no answer for long
// breaks.
#ifndef PARLEY_TESTS_FAULTS_VIRTUAL_NETWORK_H_
#define PARLEY_TESTS_FAULTS_VIRTUAL_NETWORK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "client/session/coordinator_transport.h"
#include "common/base/random.h"
#include "server/run/coordinator.h"
#include "tools/sim/in_process_transport.h"
#include "tools/sim/world.h"

namespace parley {

enum class Way { kToCoordinator, kToClient };

// A client's machine, as the network knows it.
class VirtualMachine final : public LinkFaults {
 public:
  VirtualMachine(World* world, std::string name, uint64_t seed)
      : world_(world), name_(std::move(name)), rng_(seed, name_, 0, "link") {}

  const std::string& name() const { return name_; }

  // Nothing passes that way for so long.
  void Cut(Way way, absl::Duration d) { open_[way] = world_->Now() + d; }
  // Everything takes `latency` longer for so long.
  void Slow(absl::Duration latency, absl::Duration d);
  // Sessions and transfers break at random for so long.
  void Shake(absl::Duration d) { shaken_until_ = world_->Now() + d; }

  absl::Time OpenAt(Way way) const;
  absl::Duration latency() const;

  bool BreakSession() override { return Breaks(0.02); }
  std::optional<int64_t> BreakTransferAfter() override;

 private:
  bool Breaks(double probability);

  World* const world_;
  const std::string name_;
  Rng rng_;
  std::map<Way, absl::Time> open_;
  absl::Duration latency_;
  absl::Time slow_until_ = absl::InfinitePast();
  absl::Time shaken_until_ = absl::InfinitePast();
};

// One start of a client's program; shared by its transports.
struct VirtualPort {
  VirtualMachine* machine;
  int client;
  bool dead = false;  // the program was killed: nobody hears of it any more
};

// Sees what the living clients receive and send, just before they do, whether
// or not it arrives. It may kill any process, and then nothing is sent.
class NetworkTap {
 public:
  virtual ~NetworkTap() = default;
  virtual void OnReceive(const VirtualPort& port,
                         const v1::ServerMessage& message) = 0;
  virtual void OnSend(const VirtualPort& port,
                      const v1::ClientMessage& message) = 0;
  virtual void OnUpload(const VirtualPort& port) = 0;
  // These two must not kill. The first is called once a message has reached a
  // living coordinator.
  virtual void OnArrival(const VirtualPort& port,
                         const v1::ClientMessage& message) = 0;
  virtual void OnChunk(const VirtualPort& port, const v1::TaskId& task,
                       const ChunkView& chunk) = 0;
};

class VirtualSession;

class VirtualNetwork {
 public:
  // A connection without an answer breaks after so long.
  static constexpr absl::Duration kUserTimeout = absl::Seconds(10);

  // Borrows both.
  VirtualNetwork(World* world, NetworkTap* tap) : world_(world), tap_(tap) {}
  ~VirtualNetwork();

  // A coordinator listens; it is borrowed for as long as the network lives.
  void Listen(Coordinator* coordinator);
  // It is gone from now on, whatever it still does. Its clients' connections
  // break after `notice`.
  void Vanish(absl::Duration notice);
  // A client's program is gone; the coordinator's end breaks after `notice`.
  void Vanish(VirtualPort* port, absl::Duration notice);

  // Ends all connections, before the world does.
  void HangUp();

  std::unique_ptr<CoordinatorTransport> MakeTransport(
      std::shared_ptr<VirtualPort> port);

 private:
  friend class VirtualSession;
  friend class VirtualTransport;

  // One start of the coordinator.
  struct Start {
    Coordinator* coordinator;  // null: nobody listens
    bool gone = false;
    std::map<VirtualMachine*, std::unique_ptr<InProcessTransport>> links = {};
  };
  InProcessTransport* LinkOf(Start* start, VirtualMachine* machine);
  void EachSession(const std::function<void(VirtualSession&)>& f);

  World* const world_;
  NetworkTap* const tap_;
  std::vector<std::unique_ptr<Start>> starts_;
  std::vector<std::weak_ptr<VirtualSession>> sessions_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_VIRTUAL_NETWORK_H_
