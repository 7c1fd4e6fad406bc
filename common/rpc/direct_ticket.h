// What a gRPC call hands over so that its caller may open a direct connection
// (DIRECT.md).
#ifndef PARLEY_COMMON_RPC_DIRECT_TICKET_H_
#define PARLEY_COMMON_RPC_DIRECT_TICKET_H_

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

struct DirectTicket {
  static constexpr size_t kIdBytes = 16;
  static constexpr size_t kKeyBytes = 32;

  std::string id;
  std::string key;           // empty: without TLS
  std::string address = {};  // of the server, numeric; known to the caller
};

// False where the environment has PARLEY_DIRECT=0.
bool DirectByDefault();

// The caller's part. Thread-compatible.
class TicketRequest {
 public:
  // Before the call to `address` starts. Asks unless the options or a proxy are
  // against it.
  TicketRequest(grpc::ClientContext* context, const std::string& address,
                const DialOptions& options);
  // Once the call's initial metadata is here.
  std::optional<DirectTicket> Answer() const;

 private:
  const grpc::ClientContext* const context_;
  const bool asked_;
  const bool tls_;
};

// Before the call's first message is sent. None for a caller that did not ask.
std::optional<DirectTicket> IssueTicket(grpc::CallbackServerContext* context,
                                        bool tls);

// Tells people that tensors go by gRPC after all.
void LogNoDirect(absl::string_view address, const absl::Status& why);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_DIRECT_TICKET_H_
