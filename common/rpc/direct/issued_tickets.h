// The tickets that a server has issued for direct connections (DIRECT.md).
#ifndef PARLEY_COMMON_RPC_DIRECT_ISSUED_TICKETS_H_
#define PARLEY_COMMON_RPC_DIRECT_ISSUED_TICKETS_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "common/base/mutex.h"
#include "common/rpc/direct/direct_ticket.h"

namespace parley {

class DirectConnection;
class IoThread;

// Thread-safe. Must outlive its server's calls and listener.
class IssuedTickets {
 public:
  // Makes the server's end of a connection, or null to refuse it. Not called
  // after Revoke.
  using MakeConnection =
      std::function<std::shared_ptr<DirectConnection>(IoThread* thread)>;

  // If `direct` is false, no tickets are issued.
  IssuedTickets(bool direct, bool tls) : direct_(direct), tls_(tls) {}

  // Issues a ticket if the call requests one. Must precede the call's first
  // message. Returns the ticket's id, or "" if none was issued.
  std::string Issue(grpc::CallbackServerContext* context, MakeConnection make,
                    const char* kind = kTensorTicket);
  // Call this when the call ends. Closes the ticket's connections.
  void Revoke(const std::string& id);

  // Takes over a socket that began with this id. Returns false, and closes it,
  // if there is no such ticket or the ticket allows no further connection.
  bool Admit(const std::string& id, int fd);

 private:
  struct Issued {
    DirectTicket ticket;
    MakeConnection make;
    // An open connection is kept until a newer one proves that it has the key.
    std::shared_ptr<DirectConnection> older = {}, latest = {};
  };

  const bool direct_;
  const bool tls_;
  Mutex mu_;
  absl::flat_hash_map<std::string, std::unique_ptr<Issued>> issued_
      GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_ISSUED_TICKETS_H_
