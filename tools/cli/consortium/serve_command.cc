#include <unistd.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/certs/authority_folder.h"
#include "common/certs/invitation.h"
#include "common/files/private_file.h"
#include "common/rpc/address.h"
#include "parley/v1/enrolment.pb.h"
#include "server/host/endpoint.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/consortium_folder.h"

namespace parley {
namespace {

constexpr char kFirstPolicy[] =
    R"(# The first rule that matches a member's name decides what that member may do.
# Changes take effect within seconds. For example:
# rule { name: "alice" role: OPERATOR }

# Everyone else has the role with which they were invited.
rule { name: "*" role: FROM_CERTIFICATE }
)";

absl::Status CheckServedAddress(const std::string& address) {
  PARLEY_RETURN_IF_ERROR(CheckAddress(address));
  const auto [host, port] = SplitAddress(address);
  if (host.empty() || host == "0.0.0.0" || host == "::" || port == "0" ||
      host.starts_with("*") || address.starts_with("unix:")) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--address ", address,
        ": must be the host and port to which the members connect; to choose "
        "the network interface, use --listen"));
  }
  return CheckSubject({host, "coordinator", {}});
}

std::string DefaultListen(const std::string& address) {
  if (IsLoopback(address)) return address;
  const auto [host, port] = SplitAddress(address);
  return (absl::StrContains(host, ':') ? "[::]:" : "0.0.0.0:") + port;
}

// Returns the name of a certificate that is valid for all addresses.
absl::StatusOr<std::string> CertifyAddresses(
    const std::string& path, const v1::ServeSettings& settings) {
  Subject subject = {SplitAddress(settings.address(0)).host, "coordinator", {}};
  for (const std::string& address : settings.address()) {
    const std::string host = SplitAddress(address).host;
    if (host != subject.name) subject.hosts.push_back(host);
  }
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(path, AuthorityFolder::kWrite, absl::Now()));
  PARLEY_RETURN_IF_ERROR(folder->CheckHostsAreFree(subject));
  const std::optional<CertificateEntry> before = folder->Find(subject.name);
  if (!before || before->revoked || before->subject.role != subject.role) {
    PARLEY_RETURN_IF_ERROR(folder->Add(subject, kCertificateLifetime).status());
  } else if (!subject.hosts.empty() && subject.hosts != before->subject.hosts) {
    PARLEY_RETURN_IF_ERROR(
        folder->Renew(subject.name, {.hosts = subject.hosts, .reuse_key = true})
            .status());
  }
  return subject.name;
}

// This happens only once: recreating a lost authority would lock the members
// out, and recreating a lost policy could give them more rights.
absl::Status SetUpCoordinator(const std::string& folder,
                              v1::ServeSettings& settings) {
  PARLEY_RETURN_IF_ERROR(MakePrivateFolder(folder));
  const absl::Status created =
      AuthorityFolder::Create(folder + kServeAuthority, "parley",
                              kAuthorityLifetime, absl::Now())
          .status();
  if (!absl::IsAlreadyExists(created)) PARLEY_RETURN_IF_ERROR(created);
  // A queue that parley-server has served here keeps its guards.
  if (const auto before = ReadEndpoint(folder + kServeQueue); before.ok()) {
    const FellowFlags given(
        {settings.server_flags().begin(), settings.server_flags().end()});
    for (const auto& [flag, value] :
         {std::pair("--policy", before->policy),
          std::pair("--audit", before->audit),
          std::pair("--data-root", before->data_root)}) {
      if (value.empty() || given.Has(flag)) continue;
      settings.add_server_flags(absl::StrCat(flag, "=", value));
    }
  }
  const std::string policy = folder + "/policy.textproto";
  return IsPresent(policy) ? absl::OkStatus()
                           : ReplaceFile(policy, kFirstPolicy);
}

absl::Status ServeFolder(const std::string& folder, v1::ServeSettings settings,
                         bool is_new) {
  const std::string authority = folder + kServeAuthority;
  if (is_new) {
    PARLEY_RETURN_IF_ERROR(SetUpCoordinator(folder, settings));
  } else if (!IsPresent(authority + "/ca.key")) {
    return absl::NotFoundError(absl::StrCat(
        authority, "/ca.key is missing; restore that folder from a backup"));
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string name,
                          CertifyAddresses(authority, settings));
  const std::string tokens = folder + "/tokens";
  if (!IsPresent(tokens)) {
    PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(tokens, MakeSecret() + "\n"));
  }
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + "/data"));
  PARLEY_RETURN_IF_ERROR(
      WriteFolderSettings(folder + kServeSettings, settings));

  FellowFlags flags(
      {settings.server_flags().begin(), settings.server_flags().end()});
  absl::PrintF(
      "Members reach this coordinator at %s. To invite one, run:\n"
      "  parley invite NAME --dir %s\n",
      settings.address(0), ShellWord(folder));
  if (!flags.Has("--http-token")) {
    absl::PrintF(
        "The live page's password is in %s.\n"
        "To show a study's runs, add a line \"user=ANALYST PASSWORD\" there.\n",
        tokens);
    flags.AddDefault("--http-models", "true");
  }
  flags.AddDefault("--queue", "true");
  flags.AddDefault("--dir", folder + kServeQueue);
  flags.AddDefault("--listen", settings.listen().empty()
                                   ? DefaultListen(settings.address(0))
                                   : settings.listen());
  flags.AddDefault(
      "--http", settings.http().empty() ? "127.0.0.1:8080" : settings.http());
  flags.AddDefault("--http-token", tokens);
  flags.AddDefault("--authority", authority);
  flags.AddDefault("--tls-ca", authority + "/ca.pem");
  flags.AddDefault("--tls-crl", authority + "/crl.pem");
  flags.AddDefault("--tls-cert", absl::StrCat(authority, "/", name, ".pem"));
  flags.AddDefault("--tls-key", absl::StrCat(authority, "/", name, ".key"));
  flags.AddDefault("--policy", folder + "/policy.textproto");
  flags.AddDefault("--audit", folder + "/audit.jsonl");
  flags.AddDefault("--data-root", folder + "/data");
  return flags.Become("parley-server", folder);
}

}  // namespace

int ServeCommand(int argc, const char* const* argv) {
  std::vector<std::string> addresses;
  std::string listen, http;
  Flags flags(
      {"parley serve", "DIR [-- FLAG...]",
       "Runs a coordinator with a queue in DIR. The first start creates its\n"
       "certificate authority, access policy, revocation list, audit log and\n"
       "the live page's password. Add members with `parley invite`.\n",
       "Flags after -- go to parley-server, which runs in DIR. The folder\n"
       "remembers all flags, so a restart needs only DIR. Giving a flag again\n"
       "replaces its value, and -- replaces all flags that followed it.\n"
       "\n"
       "Whoever can read DIR can admit members, so keep it private.\n"
       "\n"
       "Examples:\n"
       "  $ parley serve hub --address hub.example:7070\n"
       "  $ parley serve hub -- --at-once 2\n"
       "  $ parley serve hub\n",
       1, 1});
  flags.Add("address", &addresses, "HOST:PORT",
            "Address at which members reach the coordinator; may be\n"
            "repeated, and invitations name the first. Default: this\n"
            "machine's host name and port 7070.");
  flags.Add("listen", &listen, "HOST:PORT",
            "Address to listen on. Default: the port of --address, on\n"
            "every interface unless that address is a loopback one.");
  flags.Add("http", &http, "HOST:PORT",
            "Address of the live page. Default: 127.0.0.1:8080.");
  const auto passed = TakePassedFlags(argc, argv);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (flags.arguments()[0].empty()) {
    return flags.UsageError(absl::InvalidArgumentError("DIR is empty"));
  }
  const std::string folder = FullPath(flags.arguments()[0]);
  v1::ServeSettings settings;
  const absl::Status read =
      ReadFolderSettings(folder + kServeSettings, settings);
  if (!read.ok() && !absl::IsNotFound(read)) return Complain(read);
  if (!addresses.empty()) {
    settings.mutable_address()->Assign(addresses.begin(), addresses.end());
  } else if (settings.address().empty()) {
    char host[256] = "";
    gethostname(host, sizeof(host) - 1);
    settings.add_address(absl::StrCat(host, ":7070"));
  }
  if (!listen.empty()) settings.set_listen(listen);
  if (!http.empty()) settings.set_http(http);
  if (passed) {
    settings.mutable_server_flags()->Assign(passed->begin(), passed->end());
  }
  absl::Status usage;
  for (const std::string& address : settings.address()) {
    usage.Update(CheckServedAddress(address));
  }
  if (!listen.empty()) usage.Update(CheckAddress(listen));
  if (!http.empty()) usage.Update(CheckAddress(http));
  if (!usage.ok()) return flags.UsageError(usage);
  return Complain(ServeFolder(folder, std::move(settings), !read.ok()));
}

}  // namespace parley
