#include "common/certs/subject.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

struct Role {
  absl::string_view name;
  const char* usage;
};
constexpr std::array kUsages = {
    // Gossip peers accept connections, so a client needs serverAuth. That
    // covers only its own names, so it cannot impersonate a coordinator.
    Role{"client", "clientAuth,serverAuth"}, Role{"viewer", "clientAuth"},
    Role{"researcher", "clientAuth"},        Role{"operator", "clientAuth"},
    Role{"coordinator", "serverAuth"},
};

const Role* FindRole(absl::string_view name) {
  const auto* const it =
      std::find_if(kUsages.begin(), kUsages.end(),
                   [name](const Role& role) { return role.name == name; });
  return it == kUsages.end() ? nullptr : it;
}

bool IsIpAddress(const std::string& text) {
  in6_addr bytes;  // Large enough for IPv4 and IPv6.
  return inet_pton(AF_INET, text.c_str(), &bytes) == 1 ||
         inet_pton(AF_INET6, text.c_str(), &bytes) == 1;
}

bool IsLabel(absl::string_view label) {
  return !label.empty() && label.size() <= 63 && label.front() != '-' &&
         std::all_of(label.begin(), label.end(), [](char c) {
           return absl::ascii_isalnum(c) || c == '-' || c == '_';
         });
}

// *.example stands for all names right below example.
bool IsHostName(absl::string_view text) {
  absl::ConsumePrefix(&text, "*.");
  const std::vector<absl::string_view> labels = absl::StrSplit(text, '.');
  return text.size() <= 253 &&
         std::all_of(labels.begin(), labels.end(), IsLabel) &&
         // Reject malformed IP addresses such as 10.0.0.256.
         !std::all_of(labels.back().begin(), labels.back().end(),
                      absl::ascii_isdigit);
}

absl::Status CheckHost(const std::string& host) {
  if (IsIpAddress(host) || IsHostName(host)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "\"", host,
      "\" is not a valid host name or IP address; do not include a port"));
}

std::string AlternativeName(const std::string& name) {
  return absl::StrCat(IsIpAddress(name) ? "IP:" : "DNS:", name);
}

bool MatchesWildcard(absl::string_view host, absl::string_view wildcard) {
  const size_t dot = host.find('.');
  return dot != host.npos && absl::ConsumePrefix(&wildcard, "*") &&
         host.substr(dot) == wildcard;
}

}  // namespace

std::string CanonicalHost(absl::string_view name) {
  const std::string host =
      absl::AsciiStrToLower(name.substr(0, name.find_last_not_of('.') + 1));
  // Unlike inet_pton, inet_aton reads 127.1 and 0x7f000001, as resolvers do.
  in_addr v4;
  in6_addr v6;
  const std::string mapped = "::ffff:";
  char text[INET6_ADDRSTRLEN] = "";
  if (inet_aton(host.c_str(), &v4) != 0) {
    return mapped + inet_ntop(AF_INET, &v4, text, sizeof text);
  }
  return inet_pton(AF_INET6, host.c_str(), &v6) == 1
             ? inet_ntop(AF_INET6, &v6, text, sizeof text)
             : host;
}

bool MayBeSameHost(absl::string_view a, absl::string_view b) {
  const std::string one = CanonicalHost(a), other = CanonicalHost(b);
  return one == other || MatchesWildcard(one, other) ||
         MatchesWildcard(other, one);
}

absl::Status CheckSubject(const Subject& subject) {
  if (FindRole(subject.role) == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat("unknown role \"", subject.role, "\": expected ", kRoles));
  }
  if (subject.role == "coordinator") {
    PARLEY_RETURN_IF_ERROR(CheckHost(subject.name));
  }
  for (const std::string& host : subject.hosts) {
    PARLEY_RETURN_IF_ERROR(CheckHost(host));
  }
  return absl::OkStatus();
}

std::string ExtendedKeyUsageOf(absl::string_view role) {
  return FindRole(role)->usage;
}

std::string AlternativeNamesOf(const Subject& subject) {
  std::string names = AlternativeName(subject.name);
  for (const std::string& host : subject.hosts) {
    absl::StrAppend(&names, ",", AlternativeName(host));
  }
  return names;
}

}  // namespace parley
