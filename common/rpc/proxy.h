// HTTP proxies. The first of grpc_proxy, https_proxy, http_proxy and all_proxy
// that is set counts, in lower or upper case, with or without "http://".
#ifndef PARLEY_COMMON_RPC_PROXY_H_
#define PARLEY_COMMON_RPC_PROXY_H_

#include <grpcpp/support/channel_arguments.h>

#include <optional>
#include <string>

#include "absl/strings/string_view.h"
#include "common/rpc/address.h"

namespace parley {

// Returns whether `address` is reached through a proxy. Loopback and the hosts
// and domains in no_grpc_proxy (or else no_proxy) never are. Private addresses,
// .local names and names without a dot, which a corporate proxy cannot reach,
// use a proxy only if grpc_proxy is set.
bool GoesByProxy(absl::string_view address);

struct HttpProxy {
  HostAndPort address;
  std::string credentials;  // "USER:PASSWORD", or empty.
};

// Returns the proxy through which gRPC reaches `address`, if there is one.
std::optional<HttpProxy> ProxyFor(absl::string_view address);

// Makes a channel to `address` use that proxy, or none.
void SetProxy(absl::string_view address, grpc::ChannelArguments& arguments);

// Returns a suffix for connection errors that names the relevant proxy
// variable, or "" if there is none.
std::string ProxyHint(absl::string_view address);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_PROXY_H_
