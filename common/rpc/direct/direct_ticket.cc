#include "common/rpc/direct/direct_ticket.h"

#include <grpcpp/client_context.h>
#include <grpcpp/server_context.h>
#include <openssl/rand.h>

#include <cstdlib>

#include "common/base/log.h"
#include "common/rpc/address.h"
#include "common/rpc/channel.h"
#include "common/rpc/proxy.h"

namespace parley {
namespace {

constexpr char kDirectVersion[] = "1";
constexpr char kTicketSuffix[] = "-bin";

constexpr size_t TicketBytes(bool tls) {
  return DirectTicket::kIdBytes + (tls ? DirectTicket::kKeyBytes : 0);
}

DirectTicket TicketOf(const std::string& bytes) {
  return {.id = bytes.substr(0, DirectTicket::kIdBytes),
          .key = bytes.substr(DirectTicket::kIdBytes)};
}

}  // namespace

bool DirectByDefault() {
  static const bool direct = [] {
    const absl::string_view value =
        absl::NullSafeStringView(std::getenv("PARLEY_DIRECT"));
    if (value.empty() || value == "1") return true;
    if (value != "0") {
      LogWarning("PARLEY_DIRECT must be 0 or 1, got \"", value, "\"; using 0");
    }
    return false;
  }();
  return direct;
}

TicketRequest::TicketRequest(grpc::ClientContext* context,
                             const std::string& address,
                             const DialOptions& options, const char* kind)
    : context_(context),
      kind_(kind),
      asked_(options.direct && !GoesByProxy(address)),
      tls_(!options.security.tls.empty()) {
  if (asked_) context->AddMetadata(kind, kDirectVersion);
}

std::optional<DirectTicket> TicketRequest::Answer() const {
  const auto& metadata = context_->GetServerInitialMetadata();
  const auto found = metadata.find(kind_ + kTicketSuffix);
  if (!asked_ || found == metadata.end()) return std::nullopt;
  const std::string bytes(found->second.data(), found->second.size());
  const std::string address = AddressOfPeer(context_->peer());
  if (bytes.size() != TicketBytes(true) && bytes.size() != TicketBytes(tls_)) {
    if (kind_ != kTensorTicket) return std::nullopt;  // It is logged once.
    LogNoDirect(address, absl::UnavailableError(
                             "the other side does not support it with TLS"));
    return std::nullopt;
  }
  DirectTicket ticket = TicketOf(bytes);
  ticket.address = address;
  return ticket;
}

std::optional<DirectTicket> IssueTicket(grpc::CallbackServerContext* context,
                                        bool tls, const std::string& kind) {
  const auto asked = context->client_metadata().find(kind);
  if (asked == context->client_metadata().end() ||
      asked->second != kDirectVersion) {
    return std::nullopt;
  }
  std::string bytes(TicketBytes(tls), '\0');
  PARLEY_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()),
                          static_cast<int>(bytes.size())) == 1);
  context->AddInitialMetadata(kind + kTicketSuffix, bytes);
  return TicketOf(bytes);
}

void LogNoDirect(absl::string_view address, const absl::Status& why) {
  LogInfo("no direct connection (for fast model transfers) to ", address, ": ",
          why.message(), "; sending models over gRPC, which is slower");
}

}  // namespace parley
