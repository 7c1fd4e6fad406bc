#include "common/base/own_user.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"

namespace parley {
namespace {

std::atomic<bool> admits_only_own_user = false;

// Returns the owner of the established connection that proc_net_tcp(5) lists
// between these two ends, or an empty string. A socket that is closing no
// longer has its owner.
std::string OwnerOfConnection(const char* table, const std::string& from,
                              const std::string& to) {
  constexpr size_t kFrom = 1, kTo = 2, kState = 3, kOwner = 7;
  std::ifstream file(table);
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string> fields =
        absl::StrSplit(line, ' ', absl::SkipEmpty());
    if (fields.size() > kOwner && fields[kFrom] == from && fields[kTo] == to &&
        fields[kState] == "01") {
      return fields[kOwner];
    }
  }
  return "";
}

std::string InProcForm(const sockaddr_in& end) {
  return absl::StrFormat("%08X:%04X", end.sin_addr.s_addr, ntohs(end.sin_port));
}

}  // namespace

void AdmitOnlyOwnUser() { admits_only_own_user = true; }

bool AdmitsConnection(int socket) {
  if (!admits_only_own_user) return true;
  sockaddr_in own = {}, other = {};
  socklen_t size = sizeof own;
  if (getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size) != 0)
    return false;
  // The permissions of a Unix socket's file have already decided.
  if (own.sin_family == AF_UNIX) return true;
  if (own.sin_family != AF_INET ||
      getpeername(socket, reinterpret_cast<sockaddr*>(&other), &size) != 0) {
    return false;
  }
  // gRPC reaches IPv4 addresses through IPv6 sockets where it can.
  constexpr char kMapped[] = "0000000000000000FFFF0000";
  const std::string from = InProcForm(other), to = InProcForm(own);
  // The kernel may skip a line while other connections close.
  for (int attempt = 0; attempt < 3; ++attempt) {
    std::string owner =
        OwnerOfConnection("/proc/net/tcp6", kMapped + from, kMapped + to);
    if (owner.empty()) owner = OwnerOfConnection("/proc/net/tcp", from, to);
    if (!owner.empty()) return owner == "0" || owner == absl::StrCat(geteuid());
  }
  return false;
}

}  // namespace parley
