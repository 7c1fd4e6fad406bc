#include "common/http/host_names.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/openssl_ptr.h"

namespace parley {

absl::Status CheckHostName(const std::string& name) {
  const auto allowed = [](char c) {
    return absl::ascii_isalnum(c) || c == '.' || c == '-' || c == '_';
  };
  if (!name.empty() && name[0] != '.' && std::ranges::all_of(name, allowed)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("'", Printable(name),
                   "' must be one host name, without a scheme, port or "
                   "wildcard, as in parley.example.org"));
}

bool IsOwnHost(const std::string& header, const std::vector<std::string>& names,
               const TlsFiles& files) {
  const bool has_port =
      !absl::EndsWith(header, "]") && absl::StrContains(header, ':');
  const std::string written =
      SplitAddress(has_port ? header : header + ":0").host;
  in6_addr address;
  if (inet_pton(AF_INET, written.c_str(), &address) == 1 ||
      inet_pton(AF_INET6, written.c_str(), &address) == 1) {
    return true;
  }
  if (!CheckHostName(written).ok()) return false;
  const absl::string_view host = absl::StripSuffix(written, ".");
  const auto is_host = [host](absl::string_view name) {
    return absl::EqualsIgnoreCase(host, absl::StripSuffix(name, "."));
  };
  if (is_host("localhost") || std::ranges::any_of(names, is_host)) return true;
  if (files.cert.empty()) return false;
  const auto keys = LatestKeys(files);
  if (!keys.ok()) return false;
  const std::vector<CertificatePtr> chain = ParseCertificates((*keys)->cert);
  return !chain.empty() && X509_check_host(chain[0].get(), host.data(),
                                           host.size(), 0, nullptr) == 1;
}

}  // namespace parley
