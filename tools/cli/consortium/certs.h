// Helpers shared by the subcommands of `parley certs`.
#ifndef PARLEY_TOOLS_CLI_CONSORTIUM_CERTS_H_
#define PARLEY_TOOLS_CLI_CONSORTIUM_CERTS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/certs/authority_folder.h"

namespace parley {

// The maximum number of names that one command accepts.
inline constexpr int kMostCertificates = 100000;

// Adds --dir and sets *folder to its default, "certs".
void AddAuthorityFlag(Flags& flags, std::string* folder);

// Opens the authority of --dir for writing, unless it is part of a backup.
absl::StatusOr<std::unique_ptr<AuthorityFolder>> EditAuthority(
    const std::string& folder);

// The flag --valid.
struct LifetimeFlags {
  std::string valid;

  // `otherwise` describes the default.
  void AddTo(Flags& flags, const std::string& otherwise);
  // Returns nothing if neither flag is given. Errors are usage errors.
  absl::StatusOr<std::optional<absl::Duration>> Read() const;
};

// Replaces the value of --role with the certificate's word for it, such as
// "client" for "site". An empty value stays empty. Errors are usage errors.
absl::Status ReadRoleFlag(std::string& role);

// Returns "YYYY-MM-DD HH:MM" in the local time zone.
std::string MinuteOf(absl::Time time);
// Returns the time in UTC, as in RFC 3339.
Json TimeJson(absl::Time time);

// Reports a new certificate, and with `key` a new private key.
void PrintMade(const AuthorityFolder& folder, const CertificateEntry& made,
               bool key);

// Like ReadWhole, but refuses a file that is too large to be a kit, key,
// certificate or request.
absl::StatusOr<std::string> ReadCredentialFile(const std::string& path);

// Reports which it does. It never replaces a file, since a certificate may
// depend on its key.
absl::StatusOr<KeyPtr> ReadOrMakeKey(const std::string& path);

// Returns `status`, with "PATH: " before the message of an error.
absl::Status AboutFile(const std::string& path, const absl::Status& status);

// Writes the kit of `name` and reports that. If `servers` is empty, those of
// the existing kit at `path` are kept.
absl::Status WriteKit(const AuthorityFolder& folder, const std::string& name,
                      std::vector<std::string> servers,
                      const std::string& path);
void WarnOfUncertifiedServers(const AuthorityFolder& folder,
                              const std::vector<std::string>& servers);

// The subcommands in other files than certs_command.cc return the exit code.
int CertsFingerprint(int argc, const char* const* argv);
int CertsKit(int argc, const char* const* argv);
int CertsList(int argc, const char* const* argv);
int CertsRequest(int argc, const char* const* argv);
int CertsRevoke(int argc, const char* const* argv);
int CertsSign(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CONSORTIUM_CERTS_H_
