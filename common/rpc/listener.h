// Takes connections for the gRPC server, and no more than it should.
#ifndef PARLEY_COMMON_RPC_LISTENER_H_
#define PARLEY_COMMON_RPC_LISTENER_H_

#include <grpcpp/server_builder.h>

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "common/rpc/connection_sorter.h"
#include "common/rpc/direct/issued_tickets.h"

namespace parley {

// gRPC's own listener is gone for good once a process runs out of descriptors.
// This one closes a connection whose descriptor is beyond its limit, and waits
// where there is none left. As the lowest free descriptor is always taken, that
// bounds the connections that are open, without counting them.
//
// Open, Start, and Stop or destroy before the gRPC server. Thread-compatible;
// accepts on a thread of its own, as accepting blocks.
class Listener {
 public:
  using Acceptor = grpc::experimental::ExternalConnectionAcceptor;
  // Called on the listener's thread for each connection that it refuses.
  using OnRefusal =
      std::function<void(const std::string& host, const std::string& reason)>;

  // Listens at each address: HOST:PORT or [IPV6]:PORT, where port 0 is any free
  // one; or unix:PATH, which takes the place of a dead server's socket. About
  // `max_connections` at once, fewer where RLIMIT_NOFILE is lower.
  // `owner_only`: nobody else may connect to the Unix socket. Unavailable:
  // cannot listen there, and why.
  static absl::StatusOr<std::unique_ptr<Listener>> Open(
      const std::vector<std::string>& addresses, int max_connections,
      bool owner_only = false);
  ~Listener();
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  int port() const { return port_; }  // The first; 0 at a Unix socket.
  // About so many connections can be open at once.
  int room() const { return room_; }

  // Keeps connections whose other end stops reading for long. Call it before
  // Start.
  void KeepStalledConnections() { drops_stalled_ = false; }

  // Once the gRPC server that the acceptor is of has started. Direct
  // connections go to `tickets`; null: they are closed. Enrolments go to
  // `enrolment` if it is not null.
  void Start(std::unique_ptr<Acceptor> acceptor, IssuedTickets* tickets,
             OnRefusal on_refusal = nullptr,
             std::unique_ptr<Acceptor> enrolment = nullptr);
  // Takes no connections any more, and removes a Unix socket's file;
  // connections that it took stay.
  void Stop();

 private:
  Listener() = default;
  // Why it cannot listen there; else empty.
  std::string OpenNetwork(const std::string& address);
  std::string OpenUnix(const std::string& path, bool owner_only);
  void Loop();
  // Takes some that wait; false: no descriptor is left to take them by.
  bool Accept(int listener);
  void HandOver(const ConnectionSorter::Connection& connection);
  void ReportRefusal(int fd, const std::string& reason) const;

  std::unique_ptr<Acceptor> acceptor_, enrolment_;
  IssuedTickets* tickets_ = nullptr;
  OnRefusal on_refusal_;
  std::unique_ptr<ConnectionSorter> sorter_;
  bool drops_stalled_ = true;
  bool told_of_no_room_ = false;  // for direct connections
  std::vector<int> listeners_;
  std::set<std::string> bound_;  // The bytes of their socket addresses.
  int port_ = 0;
  std::string socket_file_;  // made by it; empty: none
  int first_refused_ = 0;    // descriptor
  int room_ = 0;
  bool full_ = false;  // turned somebody away since it last said so
  int wake_ = -1;      // an eventfd: stop
  std::thread thread_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_LISTENER_H_
