#include "tools/shared/admin_target.h"

#include <algorithm>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/renewal_time.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

// Returns the kit with which this user has joined, if `target` is empty or is
// that kit's coordinator. Otherwise the result is empty.
std::string JoinedKitFor(const std::string& target) {
  const std::string folder = PersonalFolder();
  std::string path = folder + kMemberKit;
  if (folder.empty() || !IsPresent(path)) return "";
  if (target.empty()) return path;
  const absl::StatusOr<Kit> kit = ReadKit(path);
  return kit.ok() && std::ranges::count(kit->servers, target) > 0 ? path : "";
}

}  // namespace

void AddRunFlag(Flags& flags, std::string* run) {
  flags.Add("run", run, "NAME",
            "Run to select if the coordinator has several. Default: the\n"
            "oldest active run, or else the next in the queue.");
}

void AddSecurityFlags(Flags& flags, Security* security) {
  flags.Add("kit", &security->tls.kit, "FILE",
            "Credentials file from `parley certs kit`. Replaces\n"
            "--tls-ca, --tls-cert and --tls-key, and provides the\n"
            "coordinator's address if none is given. Default: the\n"
            "credentials from `parley join`, for their coordinator.");
  flags.Add("tls-ca", &security->tls.ca, "FILE",
            "CA certificates for verifying the coordinator (PEM).");
  flags.Add("tls-cert", &security->tls.cert, "FILE",
            "Your certificate, if the coordinator requires one.");
  flags.Add("tls-key", &security->tls.key, "FILE",
            "Private key for --tls-cert, or for a kit that has none.");
  flags.Add("tls-crl", &security->tls.crl, "FILE",
            "Revocation lists to check the coordinator against (PEM).");
  flags.Add("insecure", &security->allow_insecure, "",
            "Allow unencrypted connections to other machines.");
}

absl::StatusOr<AdminTarget> TargetOrKit(const std::string& named,
                                        const Security& security,
                                        const EventPrinter& events) {
  AdminTarget target = {.name = named, .security = security, .events = events};
  if (!named.empty() && IsPresent(named + kServeSettings)) {
    target.name += kServeQueue;
  }
  TlsFiles& tls = target.security.tls;
  const bool has_joined = tls.empty() && !security.allow_insecure;
  if (has_joined) {
    tls.kit = JoinedKitFor(target.name);
  }
  if (tls.kit.empty()) return target;
  if (!tls.ca.empty() || !tls.cert.empty()) {
    return absl::InvalidArgumentError(
        "--kit cannot be combined with --tls-ca or --tls-cert: the kit already "
        "contains those files");
  }
  PARLEY_ASSIGN_OR_RETURN(const auto keys, LatestKeys(tls));
  // Each command learns the coordinator's addresses, but waits only for a
  // renewal.
  const bool is_due = IsRenewalDue(keys->cert, absl::Now());
  RefreshOptions refresh = {.timeout = absl::Seconds(is_due ? 30 : 3)};
  if (!has_joined && !IsPresent(target.name) &&
      CheckAddress(target.name).ok()) {
    refresh.addresses = {target.name};
  }
  if (const absl::Status renewed = RefreshKit(tls, refresh);
      is_due && !renewed.ok()) {
    events.Warn(PrivateWarning(
        "connection", "",
        absl::StrCat("cannot renew the certificate: ", renewed.message())));
  }
  // Any address of the coordinator that this user has joined stands for all.
  if (!target.name.empty() && !has_joined) return target;
  PARLEY_ASSIGN_OR_RETURN(Kit kit, ReadKit(tls.kit));
  if (kit.servers.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--kit ", tls.kit, " names no coordinator; specify HOST:PORT"));
  }
  target.name = kit.servers.front();
  target.kit_addresses = std::move(kit.servers);
  return target;
}

absl::StatusOr<AdminTarget> TargetArgument(const Flags& flags,
                                           const Security& security,
                                           absl::string_view usage,
                                           size_t others) {
  const std::vector<std::string>& arguments = flags.arguments();
  if (arguments.size() > others) return TargetOrKit(arguments[0], security);
  absl::StatusOr<AdminTarget> target = TargetOrKit("", security);
  if (!target.ok() || !target->name.empty()) return target;
  return absl::InvalidArgumentError(absl::StrCat("missing argument: ", usage));
}

}  // namespace parley
