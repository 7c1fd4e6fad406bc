#include "common/rpc/proxy.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <iterator>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/rpc/address.h"

namespace parley {
namespace {

constexpr absl::string_view kForAll = "grpc_proxy";

// Returns the first of these environment variables that is set, in lower or in
// upper case. As in gRPC, one that is empty hides the later ones.
std::string FirstSet(std::initializer_list<absl::string_view> names) {
  for (const absl::string_view lower : names) {
    for (std::string name :
         {std::string(lower), absl::AsciiStrToUpper(lower)}) {
      if (std::getenv(name.c_str()) != nullptr) return name;
    }
  }
  return "";
}

// Returns the environment variable that names a proxy, or "" if none does.
std::string ProxyVariable() {
  const std::string name =
      FirstSet({kForAll, "https_proxy", "http_proxy", "all_proxy"});
  return name.empty() || *std::getenv(name.c_str()) == '\0' ? "" : name;
}

// Returns the proxy's URL without its scheme, or nullopt if that is not HTTP.
std::optional<absl::string_view> HttpProxyIn(const std::string& variable) {
  absl::string_view url =
      absl::StripAsciiWhitespace(std::getenv(variable.c_str()));
  if (absl::StartsWithIgnoreCase(url, "http://")) url.remove_prefix(7);
  if (absl::StrContains(url, "://")) return std::nullopt;
  return url.substr(0, url.find_first_of("/?#"));
}

std::string ExceptionsVariable() {
  const std::string name = FirstSet({"no_grpc_proxy", "no_proxy"});
  return name.empty() ? "no_proxy" : name;
}

bool IsListed(absl::string_view host) {
  const char* const list = std::getenv(ExceptionsVariable().c_str());
  if (list == nullptr) return false;
  for (absl::string_view end : absl::StrSplit(list, ',')) {
    end = absl::StripAsciiWhitespace(end);
    if (end.empty()) continue;
    absl::ConsumePrefix(&end, "*");
    if (absl::EndsWithIgnoreCase(host, end)) return true;
  }
  return false;
}

// Private, link-local, and shared by those behind one provider.
bool IsPrivateV4(uint32_t address) {
  constexpr struct {
    uint32_t first;
    int bits;
  } kRanges[] = {{0x0a000000, 8},    // 10.0.0.0
                 {0xac100000, 12},   // 172.16.0.0
                 {0xc0a80000, 16},   // 192.168.0.0
                 {0xa9fe0000, 16},   // 169.254.0.0
                 {0x64400000, 10}};  // 100.64.0.0
  return std::any_of(std::begin(kRanges), std::end(kRanges),
                     [address](const auto& range) {
                       return (address ^ range.first) >> (32 - range.bits) == 0;
                     });
}

bool IsNear(const std::string& host) {
  in_addr v4;
  if (inet_pton(AF_INET, host.c_str(), &v4) == 1) {
    return IsPrivateV4(ntohl(v4.s_addr));
  }
  if (absl::StrContains(host, ':')) {  // IPv6: fc00::/7 and fe80::/10
    in6_addr v6;
    return inet_pton(AF_INET6, host.substr(0, host.find('%')).c_str(), &v6) ==
               1 &&
           ((v6.s6_addr[0] & 0xfe) == 0xfc || IN6_IS_ADDR_LINKLOCAL(&v6));
  }
  return !absl::StrContains(host, '.') ||
         absl::EndsWithIgnoreCase(host, ".local");
}

std::string PercentDecoded(absl::string_view text) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '%' && i + 2 < text.size() &&
        absl::ascii_isxdigit(text[i + 1]) &&
        absl::ascii_isxdigit(text[i + 2])) {
      decoded += absl::HexStringToBytes(text.substr(i + 1, 2));
      i += 2;
    } else {
      decoded += text[i];
    }
  }
  return decoded;
}

}  // namespace

bool GoesByProxy(absl::string_view address) {
  const std::string variable = ProxyVariable();
  if (variable.empty() || IsLoopback(address)) return false;
  const std::string host = SplitAddress(address).host;
  if (IsListed(host) || !HttpProxyIn(variable)) return false;
  return absl::EqualsIgnoreCase(variable, kForAll) || !IsNear(host);
}

std::optional<HttpProxy> ProxyFor(absl::string_view address) {
  if (!GoesByProxy(address)) return std::nullopt;
  absl::string_view url = *HttpProxyIn(ProxyVariable());
  HttpProxy proxy;
  if (const size_t at = url.rfind('@'); at != url.npos) {
    proxy.credentials = PercentDecoded(url.substr(0, at));
    url.remove_prefix(at + 1);
  }
  proxy.address = SplitAddress(url);
  if (proxy.address.port.empty()) {
    proxy.address = SplitAddress(absl::StrCat(url, ":443"));
  }
  return proxy;
}

void SetProxy(absl::string_view address, grpc::ChannelArguments& arguments) {
  if (!GoesByProxy(address))
    return arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetString(GRPC_ARG_HTTP_PROXY,
                      absl::StrCat("http://", *HttpProxyIn(ProxyVariable())));
}

std::string ProxyHint(absl::string_view address) {
  const std::string variable = ProxyVariable();
  if (variable.empty() || IsLoopback(address)) return "";
  const std::string host = SplitAddress(address).host;
  if (GoesByProxy(address)) {
    return absl::StrCat("; the connection uses the proxy in ", variable,
                        "; add ", host, " to ", ExceptionsVariable(),
                        " to bypass it");
  }
  if (IsListed(host)) return "";
  if (!HttpProxyIn(variable)) {
    return absl::StrCat("; the proxy in ", variable,
                        " is not used, because only http:// proxies work");
  }
  return absl::StrCat("; the proxy in ", variable,
                      " is not used for local-network addresses; set ", kForAll,
                      " to force a proxy");
}

}  // namespace parley
