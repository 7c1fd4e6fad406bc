#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "client/state/identity.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/authority_folder.h"
#include "common/certs/invitation.h"
#include "common/certs/page_passwords.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"

namespace parley {

void AddAuthorityFlag(Flags& flags, std::string* folder) {
  *folder = "certs";
  flags.Add("dir", folder, "DIR",
            "Folder of the certificate authority, or of `parley serve`.\n"
            "Default: certs.");
}

absl::StatusOr<std::unique_ptr<AuthorityFolder>> EditAuthority(
    const std::string& folder) {
  const std::string path = AuthorityIn(folder);
  if (IsPresent(path + "/.." + kBackupTime)) {
    return absl::FailedPreconditionError(
        path + " is part of a backup, which must not change; restore it first");
  }
  PARLEY_ASSIGN_OR_RETURN(
      auto authority,
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, absl::Now()));
  // A list that was copied into the folder has left the passwords in place.
  // They must be gone before their names are admitted again.
  const absl::StatusOr<bool> had_passwords =
      RemovePagePasswords(*authority, absl::InfiniteFuture());
  if (!had_passwords.ok()) {  // This must not prevent a revocation.
    absl::FPrintF(stderr,
                  "warning: revoked members may still have passwords for the "
                  "live page: %s\n",
                  had_passwords.status().message());
  } else if (*had_passwords) {
    absl::FPrintF(stderr, "%s\n", kRemovedPasswords);
  }
  return authority;
}

std::string MinuteOf(absl::Time time) {
  return absl::FormatTime("%Y-%m-%d %H:%M", time, absl::LocalTimeZone());
}

Json TimeJson(absl::Time time) {
  return absl::FormatTime(absl::RFC3339_sec, time, absl::UTCTimeZone());
}

void LifetimeFlags::AddTo(Flags& flags, const std::string& otherwise) {
  flags.Add(
      "valid", &valid, "TIME",
      absl::StrCat("The certificate's lifetime, such as 12h or 90d.\nDefault: ",
                   otherwise, "."));
}

absl::StatusOr<std::optional<absl::Duration>> LifetimeFlags::Read() const {
  constexpr absl::Duration kDay = absl::Hours(24);
  constexpr absl::Duration kLongest = absl::Hours(24 * 36500);
  if (valid.empty()) return std::nullopt;
  absl::Duration lifetime;
  absl::string_view number = valid;
  double count = 0;
  if (absl::ConsumeSuffix(&number, "d") && absl::SimpleAtod(number, &count)) {
    lifetime = count * kDay;
  } else if (!absl::ParseDuration(valid, &lifetime)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--valid: expected a duration such as 90d, 12h or 30m, got \"", valid,
        "\""));
  }
  if (lifetime < absl::Seconds(1) || lifetime > kLongest) {
    return absl::InvalidArgumentError(
        "a certificate's lifetime must be from 1 second to 36500 days");
  }
  return lifetime;
}

absl::Status ReadRoleFlag(std::string& role) {
  if (role.empty() || role == "coordinator") return absl::OkStatus();
  std::string certified = MemberRoleOf(role);
  if (certified.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "unknown role \"", role,
        "\": expected site, analyst, viewer, operator or coordinator"));
  }
  role = std::move(certified);
  return absl::OkStatus();
}

void PrintMade(const AuthorityFolder& folder, const CertificateEntry& made,
               bool key) {
  const std::string& name = made.subject.name;
  absl::PrintF("wrote %s%s: %s, valid until %s\n", folder.Path(name + ".pem"),
               key ? absl::StrCat(" and ", folder.Path(name + ".key")) : "",
               RoleInInvitation(made.subject.role), MinuteOf(made.period.end));
}

absl::StatusOr<std::string> ReadCredentialFile(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  if (file->size() > 1 << 20) {
    return file->Invalid("too large for a kit, key, certificate or request");
  }
  return file->Read(0, file->size());
}

absl::Status AboutFile(const std::string& path, const absl::Status& status) {
  if (status.ok()) return status;
  return absl::Status(status.code(),
                      absl::StrCat(path, ": ", status.message()));
}

namespace {

int CertsInit(int argc, const char* const* argv) {
  std::string folder, name = "parley";
  LifetimeFlags lifetime;
  Flags flags(
      {"parley certs init", "",
       "Creates a certificate authority, which signs the certificates of\n"
       "coordinators, sites and people.\n",
       "Anyone who has ca.key can issue certificates, so keep the folder\n"
       "private and back it up. Other machines need only ca.pem or a\n"
       "kit (see parley certs kit).\n"
       "\n"
       "Example:\n"
       "  $ parley certs init --name our-clinics\n",
       0, 0});
  AddAuthorityFlag(flags, &folder);
  flags.Add("name", &name, "NAME",
            "Issuer name shown in certificates. Default: parley.");
  lifetime.AddTo(flags, "3650d");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto valid = lifetime.Read();
  if (!valid.ok()) return flags.UsageError(valid.status());
  if (name.empty() || name.size() > 64) {
    return flags.UsageError(
        absl::InvalidArgumentError("--name must have 1 to 64 characters"));
  }
  const auto made =
      AuthorityFolder::Create(AuthorityIn(folder), name,
                              valid->value_or(kAuthorityLifetime), absl::Now());
  if (!made.ok()) return Complain(made.status());
  absl::PrintF("created a certificate authority in %s, valid until %s\n",
               folder, MinuteOf(made->period.end));
  return kExitOk;
}

int CertsAdd(int argc, const char* const* argv) {
  std::string path;
  Subject subject;
  subject.role = "site";
  LifetimeFlags lifetime;
  Flags flags(
      {"parley certs add", "NAME...",
       "Issues a private key and a certificate for each NAME, which is the\n"
       "name of a site or person, or the host name of a coordinator.\n",
       "The roles are site (also for peers in gossip runs), analyst,\n"
       "viewer, operator and coordinator. A role decides what its holder\n"
       "may do, unless the coordinator has a --policy. If peers find each\n"
       "other through a peer list, pass each peer's listed address as --san.\n"
       "A site cannot have a name or address of a coordinator.\n"
       "\n"
       "Examples:\n"
       "  $ parley certs add coordinator.example --role coordinator --san "
       "10.0.0.7\n"
       "  $ parley certs add robot-1 robot-2 robot-3\n",
       1, kMostCertificates});
  AddAuthorityFlag(flags, &path);
  flags.Add("role", &subject.role, "ROLE",
            "Role that the certificate grants. Default: site.");
  flags.Add("san", &subject.hosts, "HOST",
            "Additional host name or IP address for which the\n"
            "certificate is valid; may be repeated.");
  lifetime.AddTo(flags, "365d");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto valid = lifetime.Read();
  if (!valid.ok()) return flags.UsageError(valid.status());
  if (const absl::Status role = ReadRoleFlag(subject.role); !role.ok()) {
    return flags.UsageError(role);
  }
  const std::vector<std::string>& names = flags.arguments();
  if (names.size() > 1 && !subject.hosts.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--san cannot be used with more than one NAME"));
  }
  const auto folder = EditAuthority(path);
  if (!folder.ok()) return Complain(folder.status());
  std::set<std::string> seen;
  // All of them or none.
  for (const std::string& name : names) {
    if (!seen.insert(name).second) {
      return flags.UsageError(
          absl::InvalidArgumentError(name + " is named twice"));
    }
    subject.name = name;
    absl::Status status = CheckSubject(subject);
    if (status.ok()) status = CheckClientName(name);
    if (status.ok()) status = (*folder)->CheckNew(subject);
    if (status.ok()) status = (*folder)->CheckHostsAreFree(subject);
    if (absl::IsInvalidArgument(status)) return flags.UsageError(status);
    if (!status.ok()) return Complain(status);
  }
  for (const std::string& name : names) {
    subject.name = name;
    const auto made =
        (*folder)->Add(subject, valid->value_or(kCertificateLifetime));
    if (!made.ok()) return Complain(made.status());
    PrintMade(**folder, *made, /*key=*/true);
  }
  return kExitOk;
}

absl::Status RenewAuthority(AuthorityFolder& folder,
                            std::optional<absl::Duration> lifetime) {
  const CertificateEntry before = folder.Authorities().front();
  PARLEY_ASSIGN_OR_RETURN(const CertificateEntry made,
                          folder.RenewAuthority(lifetime));
  const std::string file = folder.Path("ca.pem");
  absl::PrintF("renewed the certificate authority, valid until %s\n",
               MinuteOf(made.period.end));
  if (before.period.end > absl::Now()) {
    absl::PrintF(
        "%s now contains both the new and the previous CA certificate; copy it "
        "to\n"
        "every machine (or run `parley certs kit` again for each client) "
        "before\n"
        "the previous one expires at %s\n",
        file, MinuteOf(before.period.end));
  } else {
    absl::PrintF(
        "the previous CA certificate has expired: copy the new %s to every "
        "machine (or run `parley certs kit` again for each client)\n",
        file);
  }
  return absl::OkStatus();
}

int CertsRenew(int argc, const char* const* argv) {
  std::string path;
  bool all = false;
  Renewal renewal;
  LifetimeFlags lifetime;
  Flags flags(
      {"parley certs renew", "[NAME...]",
       "Issues a new certificate for each NAME. The previous one stays valid\n"
       "until it expires. Use the name ca to renew the authority itself.\n",
       "--all renews certificates that have less than a third of their\n"
       "lifetime left. Running it daily from cron is enough for lifetimes of\n"
       "a week or more. Afterwards, copy the new files to the machines that\n"
       "use them, or bundle them for a client with `parley certs kit`.\n"
       "\n"
       "If the authority holds a name's private key, the key is replaced too.\n"
       "Otherwise the new certificate is for the same key.\n"
       "\n"
       "Examples:\n"
       "  $ parley certs renew robot-1\n"
       "  $ parley certs renew --all\n"
       "  $ parley certs renew ca\n",
       0, kMostCertificates});
  AddAuthorityFlag(flags, &path);
  flags.Add("all", &all, "",
            "Renew all certificates that expire soon, including the\n"
            "authority's.");
  flags.Add("reuse-key", &renewal.reuse_key, "",
            "Keep the existing key, even if the authority holds it.");
  flags.Add("new-key", &renewal.new_key, "",
            "Create a private key here, even if the site has its own.");
  flags.Add("role", &renewal.role, "ROLE",
            "New role for the certificate. Default: unchanged.");
  flags.Add("san", &renewal.hosts, "HOST",
            "Additional host name or IP address for the certificate,\n"
            "replacing the previous ones; may be repeated.");
  lifetime.AddTo(flags, "the lifetime of the previous certificate");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto valid = lifetime.Read();
  if (!valid.ok()) return flags.UsageError(valid.status());
  if (const absl::Status role = ReadRoleFlag(renewal.role); !role.ok()) {
    return flags.UsageError(role);
  }
  renewal.lifetime = *valid;
  std::vector<std::string> names = flags.arguments();
  if (all != names.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(
        all ? "--all cannot be used together with NAME"
            : "specify the NAME of a certificate to renew, or --all"));
  }
  if (renewal.new_key && (all || renewal.reuse_key)) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--new-key cannot be used together with --all or --reuse-key"));
  }
  if ((all || names.size() > 1) &&
      (!renewal.role.empty() || !renewal.hosts.empty())) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--role and --san require exactly one NAME"));
  }
  const absl::Time now = absl::Now();
  const auto folder = EditAuthority(path);
  if (!folder.ok()) return Complain(folder.status());
  if (all) {
    // First, or the others would end with it.
    if ((*folder)->Authorities().front().EndsSoon(now)) {
      names.emplace_back(kAuthorityName);
    }
    for (const CertificateEntry& entry : (*folder)->Certificates()) {
      if (!entry.revoked && entry.EndsSoon(now)) {
        names.push_back(entry.subject.name);
      }
    }
    if (!(*folder)->status().ok()) return Complain((*folder)->status());
    if (names.empty()) absl::PrintF("no certificate expires soon\n");
  }
  int code = kExitOk;
  for (const std::string& name : names) {
    if (name == kAuthorityName) {
      const absl::Status renewed = RenewAuthority(**folder, renewal.lifetime);
      if (!renewed.ok()) return Complain(renewed);
      continue;
    }
    const std::optional<CertificateEntry> before = (*folder)->Find(name);
    const auto made = (*folder)->Renew(name, renewal);
    if (made.ok()) {
      const bool same_key = made->fingerprint == before->fingerprint;
      PrintMade(**folder, *made, !same_key);
      if (same_key) absl::PrintF("%s keeps its key\n", name);
    } else {
      code = Complain(made.status());  // and goes on with the others
    }
  }
  return code;
}

constexpr Command kCertsCommands[] = {
    {"init", "Create a certificate authority.", CertsInit},
    {"add", "Issue a key and a certificate for each name.", CertsAdd},
    {"request", "Create a key and a certificate request at a site.",
     CertsRequest},
    {"sign", "Issue a certificate for a site's request.", CertsSign},
    {"kit", "Write a kit: a member's credentials in one file.", CertsKit},
    {"list", "List certificates, their expiry dates and keys.", CertsList},
    {"fingerprint", "Print the fingerprint of a key, certificate or kit.",
     CertsFingerprint},
    {"renew", "Renew named certificates, or all that expire soon.", CertsRenew},
    {"revoke", "Revoke certificates.", CertsRevoke},
};

}  // namespace

int CertsCommand(int argc, const char* const* argv) {
  return Dispatch(
      "parley certs", kCertsCommands,
      "Manages a certificate authority and the certificates with which\n"
      "coordinators and clients authenticate each other (mutual TLS).\n",
      "Parley also accepts certificates from any other authority.\n"
      "\n"
      "Examples:\n"
      "  $ parley certs init\n"
      "  $ parley certs add coordinator.example --role coordinator\n"
      "  $ parley certs add robot-1\n"
      "  $ parley certs kit robot-1 --address coordinator.example:7070\n",
      argc, argv);
}

}  // namespace parley
