#include <cstdio>
#include <optional>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/online_authority.h"
#include "common/rpc/address.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/cli/consortium/consortium_folder.h"

namespace parley {
namespace {

// Returns the authority's folder, and fills in an empty `address`.
absl::StatusOr<std::string> FindInvitingAuthority(const std::string& folder,
                                                  std::string& address) {
  v1::ServeSettings settings;
  const absl::Status read =
      ReadFolderSettings(folder + kServeSettings, settings);
  if (!absl::IsNotFound(read)) PARLEY_RETURN_IF_ERROR(read);
  if (address.empty() && !settings.address().empty()) {
    address = settings.address(0);
  }
  if (address.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        FullPath(folder),
        " is not the folder of `parley serve`; name that folder with --dir"));
  }
  PARLEY_RETURN_IF_ERROR(CheckAddress(address));
  return read.ok() ? folder + kServeAuthority : folder;
}

absl::Status InviteAll(const std::string& path,
                       const std::vector<std::string>& names,
                       const InvitationTerms& terms) {
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, absl::Now()));
  if (!folder->HasServer(SplitAddress(terms.address).host)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the coordinator has no valid certificate for ", terms.address,
        "; start `parley serve` with that --address first"));
  }
  std::set<std::string> seen;
  for (const std::string& name : names) {
    PARLEY_RETURN_IF_ERROR(CheckInvitable(*folder, name, terms.role));
    if (!seen.insert(name).second) {
      return absl::InvalidArgumentError(name + " is named twice");
    }
  }
  for (const std::string& name : names) {
    PARLEY_ASSIGN_OR_RETURN(const Invitation invitation,
                            Invite(*folder, name, terms));
    absl::PrintF("%s\n", PrintInvitation(invitation));
  }
  std::fflush(stdout);
  absl::FPrintF(stderr,
                "Send %s privately. It works once, until %s, with: parley join "
                "LINE%s\n",
                names.size() == 1 ? "this line" : "each line",
                MinuteOf(terms.expires),
                terms.role == "client" ? " --data DATA" : "");
  return absl::OkStatus();
}

}  // namespace

int InviteCommand(int argc, const char* const* argv) {
  std::string folder = ".", role = "site";
  InvitationTerms terms;
  LifetimeFlags lifetime, expiry = {.days = {}, .valid = "3d"};
  Flags flags(
      {"parley invite", "NAME...",
       "Prints one line for each NAME, with which that site or person joins\n"
       "the coordinator of `parley serve`. Run it on the coordinator's "
       "machine.\n",
       "The line has the coordinator's address, the fingerprint of its\n"
       "authority, and a secret that works once. Whoever uses it first gets\n"
       "the name, so send it privately. Inviting a name again replaces its\n"
       "invitation, and `parley certs revoke` withdraws it.\n"
       "\n"
       "Examples:\n"
       "  $ parley invite north south --dir hub\n"
       "  $ parley invite alice --role analyst --dir hub\n",
       1, kMostCertificates});
  flags.Add("dir", &folder, "DIR",
            "Folder of `parley serve` or, with --address, of\n"
            "parley-server's --authority. Default: the current folder.");
  flags.Add("role", &role, "ROLE",
            "One of site, analyst, viewer and operator. Default: site.");
  flags.Add("expires", &expiry.valid, "TIME",
            "How long the invitation works, such as 30m, 12h or 7d.\n"
            "Default: 3d.");
  flags.Add("address", &terms.address, "HOST:PORT",
            "Address at which this member reaches the coordinator.\n"
            "Default: the first --address of `parley serve`.");
  lifetime.AddTo(flags, "365, and it renews itself after half of that");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto valid = lifetime.Read();
  if (!valid.ok()) return flags.UsageError(valid.status());
  terms.lifetime = valid->value_or(kCertificateLifetime);
  const std::optional<absl::Duration> wait =
      expiry.Read().value_or(std::nullopt);
  if (!wait) {
    return flags.UsageError(absl::InvalidArgumentError(absl::StrCat(
        "--expires: expected a duration such as 30m, 12h or 7d, got \"",
        expiry.valid, "\"")));
  }
  terms.expires = absl::Now() + *wait;
  terms.role = MemberRoleOf(role);
  if (terms.role.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(absl::StrCat(
        "--role: expected site, analyst, viewer or operator, got \"", role,
        "\"")));
  }
  const auto authority = FindInvitingAuthority(folder, terms.address);
  const absl::Status invited =
      authority.ok() ? InviteAll(*authority, flags.arguments(), terms)
                     : authority.status();
  if (absl::IsInvalidArgument(invited)) return flags.UsageError(invited);
  return invited.ok() ? kExitOk : Complain(invited);
}

}  // namespace parley
