#include "common/certs/invitation.h"

#include <openssl/rand.h>
#include <openssl/sha.h>

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/log.h"
#include "common/certs/subject.h"
#include "common/rpc/address.h"

namespace parley {
namespace {

constexpr size_t kSecretBytes = 16;

bool IsHostAndPort(const std::string& address) {
  return CheckAddress(address).ok() &&
         CheckSubject({SplitAddress(address).host, "coordinator", {}}).ok();
}

bool IsHexOf(size_t bytes, absl::string_view text) {
  return text.size() == 2 * bytes &&
         text.find_first_not_of("0123456789abcdef") == text.npos;
}

}  // namespace

std::string PrintInvitation(const Invitation& invitation) {
  return absl::StrCat(
      kInvitationPrefix, invitation.name, "@",
      absl::StrJoin(invitation.addresses, ","), "/",
      invitation.is_fleet ? "device" : RoleInInvitation(invitation.role), "/",
      absl::StripPrefix(invitation.authority, "sha256:"), "/",
      invitation.secret);
}

absl::StatusOr<Invitation> ParseInvitation(absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  const bool begins = absl::ConsumePrefix(&text, kInvitationPrefix);
  std::vector<std::string> parts = absl::StrSplit(text, absl::ByAnyChar("@/"));
  if (!begins || parts.size() != 5) parts.assign(5, "");
  const std::vector<std::string> addresses = absl::StrSplit(parts[1], ',');
  const bool is_fleet = parts[2] == "device";
  const std::string role = MemberRoleOf(is_fleet ? "site" : parts[2]);
  if (!IsMemberName(parts[0]) ||
      !std::ranges::all_of(addresses, IsHostAndPort) || role.empty() ||
      !IsHexOf(SHA256_DIGEST_LENGTH, parts[3]) ||
      !IsHexOf(kSecretBytes, parts[4])) {
    return absl::InvalidArgumentError(
        "the invitation is incomplete or damaged; copy the whole line that "
        "`parley invite` printed, which begins with parley://");
  }
  return Invitation{parts[0], addresses, role, "sha256:" + parts[3],
                    parts[4], is_fleet};
}

bool IsMemberName(absl::string_view name) {
  return !name.empty() && name.size() <= 128 && absl::ascii_isalnum(name[0]) &&
         std::ranges::all_of(name, [](char c) {
           return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-';
         });
}

std::string MemberRoleOf(absl::string_view word) {
  if (word == "site" || word == "client") return "client";
  if (word == "analyst" || word == "researcher") return "researcher";
  return word == "viewer" || word == "operator" ? std::string(word) : "";
}

std::string RoleInInvitation(const std::string& role) {
  return role == "client" ? "site" : role == "researcher" ? "analyst" : role;
}

std::string MakeSecret() {
  std::string bytes(kSecretBytes, '\0');
  PARLEY_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()),
                          kSecretBytes) == 1);
  return absl::BytesToHexString(bytes);
}

}  // namespace parley
