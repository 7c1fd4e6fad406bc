#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "client/state/identity.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/authority_folder.h"
#include "common/certs/request.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/public_key.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

struct SignOptions {
  std::string name;         // If empty, the request's name is used.
  std::string fingerprint;  // If empty, any fingerprint is accepted.
  std::vector<std::string> servers;
  Renewal terms;
};

// The requester chose `name`, and a client's certificate is also valid for a
// server of that name, so it must not be a host of another certificate.
absl::Status CheckRequestedName(const AuthorityFolder& folder,
                                const std::string& name,
                                const SignOptions& options) {
  const std::optional<CertificateEntry> before = folder.Find(name);
  // Otherwise the request renews or replaces a certificate of the same kind.
  const bool is_new =
      !before || (before->revoked && before->subject.role == "coordinator" &&
                  options.terms.role != "coordinator");
  absl::Status status = CheckClientName(absl::CEscape(name));
  if (name.empty()) {
    status = absl::InvalidArgumentError(
        "the request does not have exactly one common name (CN)");
  } else if (status.ok() && is_new && folder.KnowsHost(name)) {
    status = absl::AlreadyExistsError(absl::StrCat(
        "the request asks for the name ", name,
        ", but another certificate was issued for that host name (see `parley "
        "certs list`), so the requester could pose as that machine"));
  }
  if (status.ok()) return status;
  return absl::Status(
      status.code(),
      absl::StrCat(
          status.message(),
          "; use --name NAME to issue the certificate under another name"));
}

absl::Status SignRequest(AuthorityFolder& folder, const std::string& text,
                         const SignOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(CertificateRequest request,
                          ParseCertificateRequest(text));
  const std::string fingerprint = KeyFingerprint(request.key.get());
  if (!options.fingerprint.empty() && fingerprint != options.fingerprint) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the request's key has the fingerprint ", fingerprint,
        ", but --fingerprint is ", options.fingerprint,
        "; ask the site to send its request and its fingerprint again"));
  }
  if (options.name.empty()) {
    PARLEY_RETURN_IF_ERROR(CheckRequestedName(folder, request.name, options));
  }
  const std::string& name = options.name.empty() ? request.name : options.name;
  const std::optional<CertificateEntry> before = folder.Find(name);
  std::string role = options.terms.role;
  if (role.empty() && before && !before->revoked) role = before->subject.role;
  if (role == "coordinator" && !options.servers.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        name, " is a coordinator, which has no kit; omit --address"));
  }
  std::vector<std::string> hosts = options.terms.hosts;
  hosts.push_back(name);
  for (const std::string& server : options.servers) {
    for (const std::string& host : hosts) {
      if (!MayBeSameHost(host, SplitAddress(server).host)) continue;
      return absl::InvalidArgumentError(
          absl::StrCat("a site cannot have the name ", host,
                       ", because that is the coordinator's host in --address ",
                       server, "; choose another name with --name or --san"));
    }
  }
  const std::string warning = KeyTypeWarning(request.key.get());
  PARLEY_ASSIGN_OR_RETURN(
      const CertificateEntry made,
      folder.Sign(name, std::move(request.key), options.terms));
  PrintMade(folder, made, /*key=*/false);
  absl::PrintF("key of %s: %s\n", name, fingerprint);
  if (!warning.empty()) absl::FPrintF(stderr, "warning: %s\n", warning);
  if (before && !before->revoked && before->fingerprint != fingerprint) {
    absl::PrintF("the certificate for the previous key stays valid until %s\n",
                 MinuteOf(before->period.end));
  }
  if (made.subject.role == "coordinator") return absl::OkStatus();
  const std::string kit = folder.Path(name + ".kit");
  std::error_code error;
  if (options.servers.empty() && !std::filesystem::exists(kit, error)) {
    absl::PrintF("for a kit, run: parley certs kit %s --address HOST:PORT\n",
                 name);
    return absl::OkStatus();
  }
  return WriteKit(folder, name, options.servers, kit);
}

}  // namespace

int CertsSign(int argc, const char* const* argv) {
  std::string path;
  SignOptions options;
  LifetimeFlags lifetime;
  Flags flags(
      {"parley certs sign", "FILE...",
       "Issues a certificate for each request from `parley certs request` or\n"
       "`openssl req`. Only the name and the public key are taken from it.\n",
       "Anybody can request any name, so check the printed name and\n"
       "fingerprint with the site before you send it the result. A request\n"
       "for a name's current key renews its certificate.\n"
       "\n"
       "Examples:\n"
       "  $ parley certs sign north.csr --address coordinator.example:7070\n"
       "  $ parley certs sign coordinator.example.csr --role coordinator\n",
       1, kMostCertificates});
  AddAuthorityFlag(flags, &path);
  flags.Add("address", &options.servers, "HOST:PORT",
            "Also write the kit DIR/NAME.kit, for this coordinator;\n"
            "may be repeated. An existing kit is always updated.");
  flags.Add("fingerprint", &options.fingerprint, "KEY",
            "Refuse the request unless its key has this fingerprint.");
  flags.Add("name", &options.name, "NAME",
            "Name to certify. Default: the request's common name.");
  flags.Add("new-key", &options.terms.new_key, "",
            "Accept a different key for a name that already has a\n"
            "certificate.");
  flags.Add("role", &options.terms.role, "ROLE",
            "Role that the certificate grants. Default: the name's\n"
            "current role, or else site.");
  flags.Add("san", &options.terms.hosts, "HOST",
            "Additional host name or IP address for which the\n"
            "certificate is valid; may be repeated.");
  lifetime.AddTo(flags, "the current certificate's lifetime, or else 365d");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto valid = lifetime.Read();
  if (!valid.ok()) return flags.UsageError(valid.status());
  options.terms.lifetime = *valid;
  absl::Status usage =
      options.name.empty() ? absl::OkStatus() : CheckClientName(options.name);
  usage.Update(ReadRoleFlag(options.terms.role));
  for (const std::string& server : options.servers) {
    usage.Update(CheckAddress(server));
  }
  if (flags.arguments().size() > 1 &&
      (!options.name.empty() || !options.fingerprint.empty() ||
       !options.terms.hosts.empty())) {
    usage.Update(absl::InvalidArgumentError(
        "--name, --fingerprint and --san require exactly one FILE"));
  }
  if (!usage.ok()) return flags.UsageError(usage);
  const auto folder = EditAuthority(path);
  if (!folder.ok()) return Complain(folder.status());
  int code = kExitOk;
  for (const std::string& file : flags.arguments()) {
    const absl::StatusOr<std::string> text = ReadCredentialFile(file);
    const absl::Status status =
        text.ok() ? AboutFile(file, SignRequest(**folder, *text, options))
                  : text.status();
    if (!status.ok()) code = Complain(status);
  }
  if (code == kExitOk) WarnOfUncertifiedServers(**folder, options.servers);
  return code;
}

}  // namespace parley
