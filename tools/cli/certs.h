// Helpers shared by the subcommands of `parley certs`.
#ifndef PARLEY_TOOLS_CLI_CERTS_H_
#define PARLEY_TOOLS_CLI_CERTS_H_

#include <string>

#include "absl/time/time.h"
#include "common/base/flags.h"

namespace parley {

// The maximum number of names that one command accepts.
inline constexpr int kMostCertificates = 100000;

// Adds --dir and sets *folder to its default, "certs".
void AddAuthorityFlag(Flags& flags, std::string* folder);

// Returns "YYYY-MM-DD HH:MM" in the local time zone.
std::string MinuteOf(absl::Time time);

// Each is defined in certs_NAME.cc and returns the exit code.
int CertsKit(int argc, const char* const* argv);
int CertsList(int argc, const char* const* argv);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CERTS_H_
