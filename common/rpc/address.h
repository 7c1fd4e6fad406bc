// Network addresses as programs are given them: "host:port", "[::1]:port",
// "unix:path".
#ifndef PARLEY_COMMON_RPC_ADDRESS_H_
#define PARLEY_COMMON_RPC_ADDRESS_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

// Whether what is sent to `address` stays on this machine: 127.0.0.0/8, ::1,
// "localhost", and Unix sockets. False in doubt, as for "0.0.0.0:80" or ":80".
bool IsLoopback(absl::string_view address);

// OK when unencrypted transport is all right for `address`: on loopback, or
// because `allow_insecure` says so. FailedPrecondition says what to do else.
absl::Status CheckInsecure(absl::string_view address, bool allow_insecure);

// InvalidArgument unless `address` is HOST:PORT, [IPV6]:PORT, with a port of 0
// to 65535, or unix:PATH.
absl::Status CheckAddress(absl::string_view address);

struct HostAndPort {
  std::string host;  // without the brackets of IPv6
  std::string port;
};
// Both are empty where `address` has no port.
HostAndPort SplitAddress(absl::string_view address);

// What gRPC calls the other end, "ipv6:%5B::1%5D:7070", as people write it:
// "[::1]:7070".
std::string AddressOfPeer(absl::string_view peer);

// Returns the IP address of a connected socket's peer, or "" if it has none.
std::string PeerHostOf(int socket);

// The address of this machine, with brackets where it is IPv6, by which it
// reaches the server at `address`: a peer of that server can most likely be
// dialled there. Loopback for what IsLoopback. Unavailable: it is not reached.
absl::StatusOr<std::string> LocalHostTowards(const std::string& address);

// The inverse of SplitAddress.
std::string JoinAddress(const HostAndPort& address);

// Returns where to listen so that other machines can connect to `address`.
// Debian maps a machine's own name to loopback. For such a name, the result
// means all interfaces; otherwise it is `address`.
std::string ListenAddressFor(const std::string& address);

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_ADDRESS_H_
