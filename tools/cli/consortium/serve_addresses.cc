#include "tools/cli/consortium/serve_addresses.h"

#include <algorithm>
#include <optional>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/certs/online_authority.h"
#include "common/rpc/address.h"

namespace parley {

absl::Status CheckServedAddress(const std::string& address) {
  PARLEY_RETURN_IF_ERROR(CheckAddress(address));
  const auto [host, port] = SplitAddress(address);
  if (host.empty() || host == "0.0.0.0" || host == "::" || port == "0" ||
      host.starts_with("*") || address.starts_with("unix:")) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--address ", address,
        ": must be the host and port to which the members connect; to choose "
        "the network interface, use --listen"));
  }
  return CheckSubject({host, "coordinator", {}});
}

std::vector<std::string> DefaultListen(const v1::ServeSettings& settings) {
  std::set<std::string> public_ports, ipv6_ports;
  for (const std::string& address : settings.address()) {
    const auto [host, port] = SplitAddress(address);
    if (!IsLoopback(address)) public_ports.insert(port);
    if (absl::StrContains(host, ':')) ipv6_ports.insert(port);
  }
  std::vector<std::string> listen;
  for (std::string address : settings.address()) {
    if (const std::string port = SplitAddress(address).port;
        public_ports.contains(port)) {
      address = (ipv6_ports.contains(port) ? "[::]:" : "0.0.0.0:") + port;
    }
    if (std::ranges::count(listen, address) == 0) listen.push_back(address);
  }
  return listen;
}

void WarnOfUnservedAddresses(const v1::ServeSettings& settings,
                             const std::vector<std::string>& listen) {
  for (const std::string& address : settings.address()) {
    const auto serves = [&address](const std::string& own) {
      return SplitAddress(own).port == SplitAddress(address).port &&
             (!IsLoopback(own) || IsLoopback(address));
    };
    if (std::ranges::any_of(listen, serves)) continue;
    LogWarning("this coordinator does not listen for ", address,
               ", but only on ", absl::StrJoin(listen, ", "),
               "; unless a proxy or a standby serves that address, make its "
               "port available and start with --listen=auto");
  }
}

absl::Status CertifyAddresses(const std::string& authority,
                              const v1::ServeSettings& settings,
                              const v1::ServeSettings& earlier) {
  Subject subject = {SplitAddress(settings.address(0)).host, "coordinator", {}};
  for (const std::string& address : settings.address()) {
    const std::string host = SplitAddress(address).host;
    if (host != subject.name && std::ranges::count(subject.hosts, host) == 0) {
      subject.hosts.push_back(host);
    }
  }
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(authority, AuthorityFolder::kWrite, absl::Now()));
  PARLEY_RETURN_IF_ERROR(folder->CheckHostsAreFree(subject));
  const std::optional<CertificateEntry> before = folder->Find(subject.name);
  if (!before || before->revoked || before->subject.role != subject.role) {
    PARLEY_RETURN_IF_ERROR(folder->Add(subject, kCertificateLifetime).status());
  } else if (!subject.hosts.empty() && subject.hosts != before->subject.hosts) {
    PARLEY_RETURN_IF_ERROR(
        folder->Renew(subject.name, {.hosts = subject.hosts, .reuse_key = true})
            .status());
  }
  return AnnounceAddresses(
      *folder, {settings.address().begin(), settings.address().end()},
      {earlier.address().begin(), earlier.address().end()});
}

}  // namespace parley
