#include "common/certs/invitation.h"

#include <openssl/rand.h>
#include <openssl/sha.h>

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/log.h"
#include "common/certs/subject.h"
#include "common/rpc/address.h"

namespace parley {
namespace {

constexpr size_t kSecretBytes = 16;

bool IsHexOf(size_t bytes, absl::string_view text) {
  return text.size() == 2 * bytes &&
         text.find_first_not_of("0123456789abcdef") == text.npos;
}

}  // namespace

std::string PrintInvitation(const Invitation& invitation) {
  const std::string& role = invitation.role;
  return absl::StrCat(kInvitationPrefix, invitation.name, "@",
                      invitation.address, "/",
                      role == "client"       ? "site"
                      : role == "researcher" ? "analyst"
                                             : role,
                      "/", absl::StripPrefix(invitation.authority, "sha256:"),
                      "/", invitation.secret);
}

absl::StatusOr<Invitation> ParseInvitation(absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  const bool begins = absl::ConsumePrefix(&text, kInvitationPrefix);
  const std::vector<std::string> parts =
      absl::StrSplit(text, absl::ByAnyChar("@/"));
  if (!begins || parts.size() != 5 || !IsMemberName(parts[0]) ||
      !CheckAddress(parts[1]).ok() ||
      !CheckSubject({SplitAddress(parts[1]).host, "coordinator", {}}).ok() ||
      MemberRoleOf(parts[2]).empty() ||
      !IsHexOf(SHA256_DIGEST_LENGTH, parts[3]) ||
      !IsHexOf(kSecretBytes, parts[4])) {
    return absl::InvalidArgumentError(
        "the invitation is incomplete or damaged; copy the whole line that "
        "`parley invite` printed, which begins with parley://");
  }
  return Invitation{parts[0], parts[1], MemberRoleOf(parts[2]),
                    "sha256:" + parts[3], parts[4]};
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

std::string MakeSecret() {
  std::string bytes(kSecretBytes, '\0');
  PARLEY_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()),
                          kSecretBytes) == 1);
  return absl::BytesToHexString(bytes);
}

std::string Sha256Hex(absl::string_view text) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
         reinterpret_cast<unsigned char*>(digest.data()));
  return absl::BytesToHexString(digest);
}

}  // namespace parley
