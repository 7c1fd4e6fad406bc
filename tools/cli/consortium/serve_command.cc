#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/certs/authority_folder.h"
#include "common/certs/invitation.h"
#include "common/files/file_io.h"
#include "common/files/output.h"
#include "common/files/private_file.h"
#include "common/http/login.h"
#include "common/rpc/address.h"
#include "common/rpc/listener.h"
#include "common/rpc/tls/key_material.h"
#include "parley/v1/enrolment.pb.h"
#include "server/access/policy.h"
#include "server/host/endpoint.h"
#include "server/program/server_settings.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/serve_addresses.h"
#include "tools/shared/consortium_folder.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

constexpr char kFirstPolicy[] =
    R"(# The first rule that matches a member's name decides what that member may do.
# Changes take effect within seconds. For example:
# rule { name: "alice" role: OPERATOR }

# Everyone else has the role with which they were invited.
rule { name: "*" role: FROM_CERTIFICATE }
)";

// This happens only once: recreating a lost authority would lock the members
// out, and recreating a lost policy could give them more rights.
absl::Status SetUpCoordinator(const std::string& folder,
                              v1::ServeSettings& settings) {
  const absl::Status created =
      AuthorityFolder::Create(folder + kServeAuthority, "parley",
                              kAuthorityLifetime, absl::Now())
          .status();
  if (!absl::IsAlreadyExists(created)) PARLEY_RETURN_IF_ERROR(created);
  // A queue that parley-server has served here keeps its guards.
  if (const auto before = ReadEndpoint(folder + kServeQueue); before.ok()) {
    const ProgramFlags given(settings.server_flags());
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

ProgramFlags ServerFlagsFor(const std::string& folder,
                            const v1::ServeSettings& settings) {
  const std::string authority = folder + kServeAuthority;
  const std::string name = SplitAddress(settings.address(0)).host;
  ProgramFlags flags(settings.server_flags());
  if (!flags.Has("--listen")) {
    for (const std::string& address : settings.listen()) {
      flags.Add("--listen", address);
    }
  }
  if (!flags.Has("--http-token")) flags.AddDefault("--http-models", "true");
  flags.AddDefault("--queue", "true");
  flags.AddDefault("--dir", folder + kServeQueue);
  flags.AddDefault(
      "--http", settings.http().empty() ? "127.0.0.1:8080" : settings.http());
  flags.AddDefault("--http-token", folder + kServeTokens);
  flags.AddDefault("--authority", authority);
  flags.AddDefault("--tls-ca", authority + "/ca.pem");
  flags.AddDefault("--tls-crl", authority + "/crl.pem");
  flags.AddDefault("--tls-cert", absl::StrCat(authority, "/", name, ".pem"));
  flags.AddDefault("--tls-key", absl::StrCat(authority, "/", name, ".key"));
  flags.AddDefault("--policy", folder + "/policy.textproto");
  flags.AddDefault("--audit", folder + kServeAudit);
  flags.AddDefault("--data-root", folder + "/data");
  flags.AddDefault("--apps", folder + "/apps");
  return flags;
}

absl::Status CheckFileOfFlag(const std::string& flag, const std::string& path) {
  if (flag == "--audit" || flag == "--log") {
    return IsPresent(path) ? absl::OkStatus() : CheckOutputFile(path);
  }
  if (flag == "--http-token") return ReadTokens(path).status();
  if (access(path.c_str(), R_OK) != 0) return FileError("read", path);
  if (flag != "--policy") return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(path));
  return Policy::Parse(text, path).status();
}

// Finds what parley-server would refuse, before the folder remembers it.
// Mistakes in the flags are InvalidArgument.
absl::Status CheckServerStarts(const std::string& folder,
                               const v1::ServeSettings& settings) {
  const ProgramFlags words = ServerFlagsFor(folder, settings);
  ServerSettings server;
  Flags parser({"parley-server", "", "", ""});
  server.AddTo(&parser);
  PARLEY_RETURN_IF_ERROR(parser.Parse(std::vector<absl::string_view>(
      words.words().begin(), words.words().end())));
  if (words.Has("--help") || words.Has("--version")) {
    return absl::InvalidArgumentError(
        "for the flags that may follow --, see parley-server --help");
  }
  PARLEY_RETURN_IF_ERROR(server.Check());
  const ProgramFlags given(settings.server_flags());
  for (const std::string flag : kServerFileFlags) {
    for (const std::string& value : given.ValuesOf(flag)) {
      const std::filesystem::path path = std::filesystem::path(folder) / value;
      const absl::Status usable =
          value.empty() || (!IsPresent(folder) && path.parent_path() == folder)
              ? absl::OkStatus()
              : CheckFileOfFlag(flag, path);
      if (!usable.ok()) {
        return absl::InvalidArgumentError(
            absl::StrCat(flag, ": ", usable.message()));
      }
    }
  }
  const auto given_file = [&](const std::string& flag) -> std::string {
    return given.ValuesOf(flag).empty()
               ? ""
               : std::filesystem::path(folder) / given.ValuesOf(flag)[0];
  };
  PARLEY_RETURN_IF_ERROR(
      LatestKeys({given_file("--tls-ca"), given_file("--tls-cert"),
                  given_file("--tls-key"), given_file("--tls-crl")})
          .status());
  PARLEY_RETURN_IF_ERROR(server.TakeUpEndpoint());
  server.lease_account = given_file("--lease-account");
  if (!server.lease.empty()) {
    PARLEY_RETURN_IF_ERROR(server.MakeElection().status());
  }
  WarnOfUnservedAddresses(settings, server.listen);
  if (server.standby)
    return absl::OkStatus();  // The leader may have the ports.
  if (IsRunning(folder + kServeQueue)) {
    return absl::AlreadyExistsError("the coordinator in " + folder +
                                    " is already running; stop it first");
  }
  if (!server.http.empty()) server.listen.push_back(server.http);
  return Listener::Open(server.listen, 0).status();
}

// Returns the settings of this process, with its addresses to listen on. Leaves
// in `settings` what the folder is to remember for all coordinators that share
// it.
v1::ServeSettings SplitOwnSettings(const std::string& folder,
                                   const v1::ServeSettings& earlier,
                                   v1::ServeSettings& settings) {
  const ProgramFlags given(settings.server_flags());
  v1::ServeSettings own = settings;
  const bool stands_by =
      given.Has("--standby") && IsRunning(folder + kServeQueue);
  if (own.listen().empty()) {
    const std::vector<std::string> listen = DefaultListen(own);
    own.mutable_listen()->Assign(listen.begin(), listen.end());
  }
  const auto is_known = [&](const std::string& address) {
    return absl::c_linear_search(earlier.address(), address);
  };
  // One of several coordinators does not withdraw the addresses of the others.
  if (stands_by || (given.Has("--standby") && own.address().size() == 1 &&
                    is_known(own.address(0)))) {
    *settings.mutable_address() = earlier.address();
    for (const std::string& address : own.address()) {
      if (!is_known(address)) settings.add_address(address);
    }
  }
  if (stands_by) {
    *settings.mutable_listen() = earlier.listen();
    settings.set_http(earlier.http());
  }
  return own;
}

absl::Status ServeFolder(const std::string& folder, v1::ServeSettings settings,
                         const v1::ServeSettings& earlier) {
  const std::string authority = folder + kServeAuthority;
  const bool is_new = !IsPresent(folder + kServeSettings);
  if (IsPresent(folder + kBackupTime)) {
    return absl::FailedPreconditionError(
        folder +
        " is a backup or an incomplete restore; use `parley restore` with an "
        "empty folder");
  }
  if (is_new && IsPresent(folder + kRestoreFailed)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "a restore into ", folder,
        " has failed; repeat `parley restore`, or delete ", folder,
        kRestoreFailed,
        " to start a new consortium, which all members must join again"));
  }
  if (!is_new && !IsPresent(authority + "/ca.key")) {
    return absl::NotFoundError(absl::StrCat(
        authority, "/ca.key is missing; restore that folder from a backup"));
  }
  const ProgramFlags given(settings.server_flags());
  v1::ServeSettings own = SplitOwnSettings(folder, earlier, settings);
  PARLEY_RETURN_IF_ERROR(CheckServerStarts(folder, own));
  PARLEY_RETURN_IF_ERROR(MakePrivateFolder(folder));
  if (!given.Has("--standby")) {
    PARLEY_RETURN_IF_ERROR(
        LockUntilExit(folder + kProcessLock, "the coordinator in " + folder));
  }

  if (is_new) {
    PARLEY_RETURN_IF_ERROR(SetUpCoordinator(folder, settings));
    absl::PrintF(
        "Created a new consortium. Members of an earlier one cannot use it.\n");
  }
  PARLEY_RETURN_IF_ERROR(CertifyAddresses(authority, settings, earlier));
  const std::string tokens = folder + kServeTokens;
  if (!IsPresent(tokens)) {
    PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(tokens, MakeSecret() + "\n"));
  }
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + "/data"));
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + "/apps"));
  PARLEY_RETURN_IF_ERROR(
      WriteFolderSettings(folder + kServeSettings, settings));

  absl::PrintF(
      "Members reach this coordinator at %s. To invite one, run:\n"
      "  parley invite NAME --dir %s\n",
      absl::StrJoin(settings.address(), ", "), ShellWord(folder));
  if (!given.Has("--http-token")) {
    absl::PrintF(
        "The live page's password is in %s.\n"
        "To let an analyst see their own studies on that page, add a line\n"
        "\"user=NAME PASSWORD\" to that file.\n",
        tokens);
  }
  *own.mutable_address() = settings.address();
  *own.mutable_server_flags() = settings.server_flags();
  return ServerFlagsFor(folder, own).Exec("parley-server", folder);
}

}  // namespace

int ServeCommand(int argc, const char* const* argv) {
  std::vector<std::string> addresses, listen;
  std::string http;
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
            "repeated, and members learn all of them. Default: this\n"
            "machine's host name and port 7070.");
  flags.Add("listen", &listen, "HOST:PORT",
            "Address to listen on; may be repeated. Default: auto, which\n"
            "is the port of each --address, on every interface unless\n"
            "that address is a loopback one.");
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
  const v1::ServeSettings earlier = settings;
  if (!addresses.empty()) {
    settings.mutable_address()->Assign(addresses.begin(), addresses.end());
  } else if (settings.address().empty()) {
    char host[256] = "";
    gethostname(host, sizeof(host) - 1);
    settings.add_address(absl::StrCat(host, ":7070"));
  }
  std::erase(listen, "");
  if (!listen.empty()) {
    if (listen == std::vector<std::string>{"auto"}) listen.clear();
    settings.mutable_listen()->Assign(listen.begin(), listen.end());
  }
  if (!http.empty()) settings.set_http(http);
  if (passed) ReplaceSavedFlags(*passed, *settings.mutable_server_flags());
  absl::Status usage;
  for (const std::string& address : settings.address()) {
    usage.Update(CheckServedAddress(address));
  }

  if (!http.empty()) usage.Update(CheckAddress(http));
  if (!usage.ok()) return flags.UsageError(usage);
  const absl::Status failed = ServeFolder(folder, std::move(settings), earlier);
  return absl::IsInvalidArgument(failed) ? flags.UsageError(failed)
                                         : Complain(failed);
}

}  // namespace parley
