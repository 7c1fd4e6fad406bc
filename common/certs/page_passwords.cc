#include "common/certs/page_passwords.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/certs/invitation.h"
#include "common/certs/stored_invitations.h"
#include "common/files/file_io.h"
#include "common/files/rewrite_file.h"
#include "common/http/login.h"
#include "common/rpc/tls/key_material.h"

namespace parley {
namespace {

bool IsAdmitted(const AuthorityFolder& folder, const std::string& name) {
  const auto latest = folder.Find(name);
  return latest && !latest->revoked;
}

bool IsInvited(const AuthorityFolder& folder, const std::string& name) {
  const auto stored = ReadInvitation(folder.path(), name);
  return stored.ok() && StateOfInvitation(folder, name, *stored) !=
                            InvitationState::kWithdrawn;
}

bool IsMemberOrInvited(const AuthorityFolder& folder, const std::string& name) {
  return IsAdmitted(folder, name) || IsInvited(folder, name);
}

// Returns the name that the line is meant for. If no member has the name as it
// is written, quotation marks and the case of letters are ignored.
std::string OwnerOfLine(const AuthorityFolder& folder, absl::string_view line) {
  std::string name = UserOfToken(line);
  name = absl::StrReplaceAll(name, {{"\"", ""}, {"'", ""}});
  if (!IsMemberName(name) || folder.Find(name) || IsInvited(folder, name))
    return name;
  for (const CertificateEntry& entry : folder.Certificates()) {
    if (absl::EqualsIgnoreCase(entry.subject.name, name) &&
        folder.lists().LatestRevocationOf(entry.subject.name) !=
            absl::UnixEpoch())
      return entry.subject.name;
  }
  return name;
}

std::string TokensPath(const AuthorityFolder& folder) {
  return folder.Path("..") + kServeTokens;
}

// Returns no lines unless the authority is that of `parley serve`.
absl::StatusOr<std::vector<std::string>> ReadTokenLines(
    const AuthorityFolder& folder) {
  std::vector<std::string> lines;
  if (access((folder.Path("..") + kServeSettings).c_str(), F_OK) != 0)
    return lines;
  const absl::StatusOr<std::string> text = ReadWhole(TokensPath(folder));
  if (absl::IsNotFound(text.status())) return lines;
  PARLEY_RETURN_IF_ERROR(text.status());
  lines = absl::StrSplit(absl::StripSuffix(*text, "\n"), '\n');
  return lines;
}

}  // namespace

absl::StatusOr<bool> RemovePagePasswords(const AuthorityFolder& folder,
                                         absl::Time since) {
  PARLEY_ASSIGN_OR_RETURN(auto lines, ReadTokenLines(folder));
  const size_t removed = std::erase_if(lines, [&](absl::string_view line) {
    const std::string name = OwnerOfLine(folder, line);
    const absl::Time revoked = folder.lists().LatestRevocationOf(name);
    return revoked != absl::UnixEpoch() &&
           (revoked >= since || !IsMemberOrInvited(folder, name));
  });
  if (removed == 0) return false;
  PARLEY_RETURN_IF_ERROR(
      RewriteFile(TokensPath(folder), absl::StrJoin(lines, "\n") + "\n"));
  return true;
}

absl::StatusOr<std::vector<size_t>> PasswordsOfNonMembers(
    const AuthorityFolder& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto lines, ReadTokenLines(folder));
  std::vector<size_t> numbers;
  for (size_t i = 0; i < lines.size(); ++i) {
    const std::string name = UserOfToken(lines[i]);
    if (name.empty() || name == kEveryUser) continue;
    if (!IsMemberName(name) || !IsMemberOrInvited(folder, name))
      numbers.push_back(i + 1);
  }
  return numbers;
}

bool IsRevokedUser(const std::string& name, const TlsFiles& tls,
                   const std::string& authority, const std::string& tokens) {
  const auto keys = LatestKeys(tls);
  if (!keys.ok() || (*keys)->trust == nullptr) return !tls.crl.empty();
  const absl::Time revoked = (*keys)->trust->lists().LatestRevocationOf(name);
  if (revoked == absl::UnixEpoch()) return false;
  struct stat file = {};
  std::error_code error;
  if (authority.empty() ||
      !std::filesystem::equivalent(tokens, authority + "/.." + kServeTokens,
                                   error) ||
      stat(tokens.c_str(), &file) != 0 ||
      absl::FromTimeT(file.st_mtime) < revoked)
    return true;
  const auto folder =
      AuthorityFolder::Open(authority, AuthorityFolder::kRead, absl::Now());
  return !folder.ok() || !IsAdmitted(**folder, name);
}

}  // namespace parley
