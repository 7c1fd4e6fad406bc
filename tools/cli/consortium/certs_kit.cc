#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/authority_folder.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/kit.h"
#include "common/rpc/tls/public_key.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

// Returns nullopt if there is no file, and InvalidArgument if it is not a kit.
absl::StatusOr<std::optional<Kit>> KitAt(const std::string& path) {
  const auto text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return std::nullopt;
  PARLEY_RETURN_IF_ERROR(text.status());
  absl::StatusOr<Kit> kit = ParseKit(*text);
  if (kit.ok()) return *std::move(kit);
  return absl::InvalidArgumentError(
      absl::StrCat(path,
                   " already exists and is not a kit (credentials bundle); "
                   "choose another file with --out"));
}

// `before` is the kit that the result replaces.
absl::StatusOr<Kit> MakeKit(const AuthorityFolder& folder,
                            const std::string& name,
                            const std::optional<Kit>& before) {
  const std::optional<CertificateEntry> found = folder.Find(name);
  if (!found || found->revoked) {
    return absl::NotFoundError(absl::StrCat(
        name, " has no certificate", found ? " (it was revoked)" : "",
        "; issue one with `parley certs add ", name,
        "` or `parley certs sign`"));
  }
  if (found->subject.role == "coordinator") {
    return absl::InvalidArgumentError(
        absl::StrCat(name,
                     " is a coordinator, and kits (credentials bundles) are "
                     "only for clients; start the coordinator with --tls-cert, "
                     "--tls-key and --tls-ca"));
  }
  Kit kit;
  kit.name = name;
  PARLEY_ASSIGN_OR_RETURN(kit.ca, ReadWhole(folder.Path("ca.pem")));
  PARLEY_ASSIGN_OR_RETURN(kit.cert, ReadWhole(folder.Path(name + ".pem")));
  PARLEY_ASSIGN_OR_RETURN(const bool held, folder.HoldsKey(name));
  if (held) {
    PARLEY_ASSIGN_OR_RETURN(kit.key, ReadWhole(folder.Path(name + ".key")));
  } else if (before && KeyFingerprint(ParsePrivateKey(before->key).get()) ==
                           found->fingerprint) {
    kit.key = before->key;  // It may be the only copy.
  }
  return kit;
}

}  // namespace

absl::Status WriteKit(const AuthorityFolder& folder, const std::string& name,
                      std::vector<std::string> servers,
                      const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::optional<Kit> before, KitAt(path));
  PARLEY_ASSIGN_OR_RETURN(Kit kit, MakeKit(folder, name, before));
  if (servers.empty() && before) servers = before->servers;
  if (servers.empty()) {
    return absl::InvalidArgumentError(
        "the coordinator's address is missing; specify --address HOST:PORT");
  }
  kit.servers = std::move(servers);
  PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(path, PrintKit(kit)));
  absl::PrintF("%s %s%s; use it with parley-client --kit%s\n",
               before ? "replaced" : "wrote", path,
               kit.key.empty() ? ", without a private key" : "",
               kit.key.empty()
                   ? ", and keep the site's key file in the same folder"
                   : "");
  return absl::OkStatus();
}

void WarnOfUncertifiedServers(const AuthorityFolder& folder,
                              const std::vector<std::string>& servers) {
  for (const std::string& server : servers) {
    const std::string host = SplitAddress(server).host;
    if (host.empty() || folder.HasServer(host)) continue;
    absl::PrintF(
        "the coordinator %s has no certificate yet, so clients will not trust "
        "it; run: parley certs add %s --role coordinator\n",
        host, host);
  }
}

int CertsKit(int argc, const char* const* argv) {
  std::string path, out;
  std::vector<std::string> servers;
  Flags flags(
      {"parley certs kit", "NAME...",
       "Writes a kit for each NAME: one file with everything that a client\n"
       "needs to connect. It contains the coordinator's address, the\n"
       "client's name, certificate and key, and the CA certificate.\n",
       "If the authority holds the private key, the kit contains it, so\n"
       "transfer it over a secure channel. A site that made its own key keeps\n"
       "it as NAME.key beside NAME.kit.\n"
       "\n"
       "Example:\n"
       "  $ parley certs kit robot-1 --address coordinator.example:7070\n"
       "\n"
       "Then, on the client's machine:\n"
       "  $ parley-client --kit robot-1.kit --data DATA\n",
       1, kMostCertificates});
  AddAuthorityFlag(flags, &path);
  flags.Add("address", &servers, "HOST:PORT",
            "Address of the coordinator; may be repeated. Default: the\n"
            "addresses in the existing output file, if there is one.");
  flags.Add("out", &out, "FILE", "Output file. Default: DIR/NAME.kit.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  for (const std::string& server : servers) {
    const absl::Status address = CheckAddress(server);
    if (!address.ok()) return flags.UsageError(address);
  }
  const std::vector<std::string>& names = flags.arguments();
  if (names.size() > 1 && !out.empty()) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--out cannot be used with more than one NAME"));
  }
  // So that nobody renews the certificate between its file and the key's.
  const auto folder = EditAuthority(path);
  if (!folder.ok()) return Complain(folder.status());
  for (const std::string& name : names) {
    const absl::Status written =
        WriteKit(**folder, name, servers,
                 out.empty() ? (*folder)->Path(name + ".kit") : out);
    if (!written.ok()) return Complain(written);
  }
  WarnOfUncertifiedServers(**folder, servers);
  return kExitOk;
}

}  // namespace parley
