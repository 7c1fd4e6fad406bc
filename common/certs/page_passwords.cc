#include "common/certs/page_passwords.h"

#include <unistd.h>

#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/http/login.h"

namespace parley {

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
    return folder.lists().LatestRevocationOf(
               UserOfToken(absl::StripAsciiWhitespace(line))) >= since;
  });
  if (removed == 0) return false;
  PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(path, absl::StrJoin(lines, "\n")));
  return true;
}

}  // namespace parley
