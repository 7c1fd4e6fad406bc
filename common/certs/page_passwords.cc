#include "common/certs/page_passwords.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/certs/stored_invitations.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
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

}  // namespace

absl::StatusOr<bool> RemovePagePasswords(const AuthorityFolder& folder,
                                         absl::Time since) {
  const std::string hub = folder.Path("..");
  if (access((hub + kServeSettings).c_str(), F_OK) != 0) return false;
  const std::string path = hub + kServeTokens;
  const absl::StatusOr<std::string> text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return false;
  PARLEY_RETURN_IF_ERROR(text.status());
  std::vector<absl::string_view> lines = absl::StrSplit(*text, '\n');
  const size_t removed = std::erase_if(lines, [&](absl::string_view line) {
    const std::string name = UserOfToken(absl::StripAsciiWhitespace(line));
    const absl::Time revoked = folder.lists().LatestRevocationOf(name);
    return revoked != absl::UnixEpoch() &&
           (revoked >= since ||
            (!IsAdmitted(folder, name) && !IsInvited(folder, name)));
  });
  if (removed == 0) return false;
  PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(path, absl::StrJoin(lines, "\n")));
  return true;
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
