// The ticket that a gRPC call returns so that its caller may open a direct
// connection (DIRECT.md).
#ifndef PARLEY_COMMON_RPC_DIRECT_DIRECT_TICKET_H_
#define PARLEY_COMMON_RPC_DIRECT_DIRECT_TICKET_H_

#include <cstddef>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace grpc {
class ClientContext;
class CallbackServerContext;
}  // namespace grpc

namespace parley {

struct DialOptions;

// A direct connection begins with this and a ticket's id.
inline constexpr absl::string_view kDirectMagic = "\x89parley1";

// The metadata that requests a ticket for tensors, and one for messages.
inline constexpr char kTensorTicket[] = "parley-direct";
inline constexpr char kMessageTicket[] = "parley-messages";

struct DirectTicket {
  static constexpr size_t kIdBytes = 16;
  static constexpr size_t kKeyBytes = 32;

  std::string id;
  std::string key;           // Empty if TLS is not used.
  std::string address = {};  // of the server, numeric; known to the caller
};

// Returns false if PARLEY_DIRECT=0 is set.
bool DirectByDefault();

// Requests a ticket, on the caller's side. Thread-compatible.
class TicketRequest {
 public:
  // Construct it before the call to `address` starts. Requests no ticket if
  // `options` forbid it or a proxy is in use.
  TicketRequest(grpc::ClientContext* context, const std::string& address,
                const DialOptions& options, const char* kind = kTensorTicket);
  // Call this once the initial metadata has arrived.
  std::optional<DirectTicket> Answer() const;

 private:
  const grpc::ClientContext* const context_;
  const std::string kind_;
  const bool asked_;
  const bool tls_;
};

// Call before the first message. Returns nullopt if no ticket was requested.
std::optional<DirectTicket> IssueTicket(grpc::CallbackServerContext* context,
                                        bool tls, const std::string& kind);

// Logs that tensors are sent over gRPC instead.
void LogNoDirect(absl::string_view address, const absl::Status& why);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_DIRECT_TICKET_H_
