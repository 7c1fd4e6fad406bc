#include <cstdint>
#include <cstdio>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/stored_invitations.h"
#include "common/rpc/address.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

// Members learn the other addresses when they enrol, so a line has several only
// if the first may be down by then.
absl::StatusOr<std::vector<std::string>> InvitedAddresses(
    const std::string& folder, bool is_fleet) {
  const auto settings = ReadServeSettings(folder);
  if (absl::IsNotFound(settings.status())) {
    return absl::InvalidArgumentError(
        absl::StrCat(settings.status().message(), " with --dir"));
  }
  PARLEY_RETURN_IF_ERROR(settings.status());
  std::vector<std::string> addresses(settings->address().begin(),
                                     settings->address().end());
  if (addresses.empty() ||
      (!is_fleet && !ProgramFlags(settings->server_flags()).Has("--standby"))) {
    addresses.resize(1);
  }
  return addresses;
}

absl::Status InviteAll(const std::string& path,
                       const std::vector<std::string>& names,
                       InvitationTerms terms) {
  if (terms.addresses.empty()) {
    PARLEY_ASSIGN_OR_RETURN(terms.addresses,
                            InvitedAddresses(path, terms.devices > 0));
  }
  PARLEY_ASSIGN_OR_RETURN(const auto folder, EditAuthority(path));
  for (const std::string& address : terms.addresses) {
    PARLEY_RETURN_IF_ERROR(CheckAddress(address));
    if (folder->HasServer(SplitAddress(address).host)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("the coordinator has no valid certificate for ", address,
                     "; start `parley serve` with that --address first"));
  }
  std::set<std::string> seen;
  for (const std::string& name : names) {
    PARLEY_RETURN_IF_ERROR(CheckNewInvitation(*folder, name, terms));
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
  absl::FPrintF(
      stderr,
      "Send %s privately. It works %s, until %s, with: parley join "
      "LINE%s\n",
      names.size() == 1 ? "this line" : "each line",
      terms.devices > 1 ? absl::StrCat("for ", terms.devices, " devices")
                        : "once",
      MinuteOf(terms.expires), terms.role == "client" ? " --data DATA" : "");
  return absl::OkStatus();
}

}  // namespace

int InviteCommand(int argc, const char* const* argv) {
  std::string folder = ".", role = "site";
  InvitationTerms terms;
  std::optional<int64_t> devices;
  LifetimeFlags lifetime, expiry = {.valid = "3d"};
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
       "  $ parley invite alice --role analyst --dir hub\n"
       "  $ parley invite meter --devices 100000 --expires 90d --dir hub\n",
       1, kMostCertificates});
  flags.Add("dir", &folder, "DIR",
            "Folder of `parley serve` or, with --address, of\n"
            "parley-server's --authority. Default: the current folder.");
  flags.Add("role", &role, "ROLE",
            "One of site, analyst, viewer and operator. Default: site.");
  flags.Add("expires", &expiry.valid, "TIME",
            "How long the invitation works, such as 30m, 12h or 7d.\n"
            "Default: 3d.");
  flags.Add("address", &terms.addresses, "HOST:PORT",
            "Address at which this member reaches the coordinator; may\n"
            "be repeated. Default: the first --address of `parley serve`,\n"
            "or all of them for a fleet or with a standby.");
  flags.Add("devices", &devices, "N",
            "Invite a fleet: up to N devices join with the same line,\n"
            "and get names that begin with NAME-.");
  lifetime.AddTo(flags, "365d, and it renews itself after half of that");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto valid = lifetime.Read();
  if (!valid.ok()) return flags.UsageError(valid.status());
  terms.lifetime = valid->value_or(kCertificateLifetime);
  const std::optional<absl::Duration> wait =
      expiry.Read().value_or(std::nullopt);
  if (!wait) {
    return flags.UsageError(absl::InvalidArgumentError(
        absl::StrCat("--expires: expected a duration such as 30m, 12h or 7d, "
                     "up to 36500d, got \"",
                     expiry.valid, "\"")));
  }
  terms.expires = absl::Now() + *wait;
  terms.role = MemberRoleOf(role);
  if (terms.role.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(absl::StrCat(
        "--role: expected site, analyst, viewer or operator, got \"", role,
        "\"")));
  }
  if (devices && *devices < 1) {
    return flags.UsageError(
        absl::InvalidArgumentError("--devices must be at least 1"));
  }
  terms.devices = devices.value_or(0);
  const absl::Status invited = InviteAll(folder, flags.arguments(), terms);
  if (absl::IsInvalidArgument(invited)) return flags.UsageError(invited);
  return invited.ok() ? kExitOk : Complain(invited);
}

}  // namespace parley
