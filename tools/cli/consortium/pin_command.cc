#include <unistd.h>

#include <cstdio>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "client/session/pins.h"
#include "client/session/site.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/invitation.h"
#include "common/certs/request.h"
#include "common/files/file_io.h"
#include "common/rpc/member_client.h"
#include "tools/cli/command.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

using KeysByName = std::map<std::string, std::string>;

// Returns the coordinator's list, which must have this site with its real key.
absl::StatusOr<KeysByName> FetchKeysToPin(const std::string& path,
                                          const Kit& kit) {
  PARLEY_ASSIGN_OR_RETURN(
      const v1::SiteKeys listed,
      FetchSiteKeys({.ca = "", .cert = "", .key = "", .kit = path}));
  KeysByName keys(listed.fingerprints().begin(), listed.fingerprints().end());
  for (const auto& [name, key] : keys) {
    if (!IsMemberName(name) || key.size() != 71 ||
        key.find_first_not_of("sh:0123456789abcdef") != key.npos) {
      return absl::DataLossError("the coordinator's list of sites is invalid");
    }
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string own, FingerprintIn(kit.cert));
  if (keys[kit.name] != own) {
    return absl::DataLossError(absl::StrCat(
        "the coordinator does not list ", kit.name,
        " with this site's key, so someone else may be using its name"));
  }
  return keys;
}

absl::Status WritePins(const std::string& folder, const KeysByName& keys) {
  std::string text = "# Written by `parley pin`.\nsecure_sum {\n";
  for (const auto& [name, key] : keys)
    absl::StrAppend(&text, "  sites { name: \"", name, "\" key: \"", key,
                    "\" }\n");
  text += "}\n";
  return ReplaceFile(folder + kPinsFile, text);
}

bool AgreesToPin() {
  if (isatty(STDIN_FILENO) == 0) return false;
  absl::PrintF("Does every other site see this digest? [y/N] ");
  std::fflush(stdout);
  std::string answer;
  std::getline(std::cin, answer);
  answer = absl::AsciiStrToLower(absl::StripAsciiWhitespace(answer));
  return answer == "y" || answer == "yes";
}

absl::Status CheckFolder(const std::string& folder) {
  if (!IsPresent(folder + kMemberKit)) {
    return absl::NotFoundError(
        folder + " is not the folder of a site that has used `parley join`");
  }
  v1::JoinSettings settings;
  PARLEY_RETURN_IF_ERROR(ReadFolderSettings(folder + kJoinSettings, settings));
  const std::string path = SiteFileOf(folder, settings);
  PARLEY_ASSIGN_OR_RETURN(const v1::Site site, LoadSite(path));
  if (site.secure_sum().sites().empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      path +
      " has pins of its own in secure_sum.sites; delete those lines first");
}

absl::Status RemovePins(const std::string& folder) {
  PARLEY_RETURN_IF_ERROR(CheckFolder(folder));
  if (unlink((folder + kPinsFile).c_str()) != 0)
    return FileError("remove", folder + kPinsFile);
  absl::PrintF(
      "After a restart, this site takes part in runs with any sites.\n");
  return absl::OkStatus();
}

absl::Status PinSites(const std::string& folder, const std::string& expected) {
  PARLEY_RETURN_IF_ERROR(CheckFolder(folder));
  PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(folder + kMemberKit));
  PARLEY_ASSIGN_OR_RETURN(KeysByName keys,
                          FetchKeysToPin(folder + kMemberKit, kit));
  const std::string list = absl::StrJoin(keys, "\n", absl::PairFormatter(" "));
  const std::string digest = Sha256Hex(list);
  absl::PrintF("%s\ndigest %s\n", list, digest);
  std::fflush(stdout);
  if (expected.empty() && !AgreesToPin()) {
    absl::PrintF(
        "Nothing was pinned. Once the other sites have confirmed the digest, "
        "pass it as --digest.\n");
    return absl::OkStatus();
  }
  if (!expected.empty() && expected != digest) {
    return absl::FailedPreconditionError(
        "nothing was pinned, because the list's digest differs from --digest: "
        "a site has joined or left, or the coordinator shows different lists");
  }
  keys.erase(kit.name);
  if (keys.size() < 2) {
    return absl::FailedPreconditionError(
        "nothing was pinned, because a secure sum needs at least three sites");
  }
  PARLEY_RETURN_IF_ERROR(WritePins(folder, keys));
  absl::PrintF(
      "Pinned %d sites in %s. After a restart, this site takes part only in "
      "secure sums with them, unless it approves a plan that asks for an "
      "exception.\n",
      keys.size(), folder + kPinsFile);
  return absl::OkStatus();
}

}  // namespace

int PinCommand(int argc, const char* const* argv) {
  std::string digest;
  bool removes = false;
  Flags flags(
      {"parley pin", "DIR",
       "Pins the other sites' keys at the site that has joined in DIR, so "
       "that\n"
       "the coordinator cannot add invented sites to its secure sums.\n",
       "The command prints the coordinator's list of sites and a digest of "
       "it.\n"
       "Check that you know every name, and ask each of those sites for its\n"
       "digest, without going through the coordinator's operator. If they all\n"
       "match, the keys are genuine.\n"
       "\n"
       "The keys replace earlier pins in the folder. After a restart, the\n"
       "site refuses runs without a secure sum, or with any other site.\n"
       "It can approve an exception for a study with results by site, unless\n"
       "its file sets secure_sum.min_other_sites.\n"
       "\n"
       "Example:\n"
       "  $ parley pin north\n",
       1, 1});
  flags.Add("digest", &digest, "DIGEST",
            "Pin without asking if the list has this digest.");
  flags.Add("remove", &removes, "", "Give up the site's pins.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (const absl::Status s = flags.CheckNotEmpty({"digest"}); !s.ok()) {
    return flags.UsageError(s);
  }
  const std::string& folder = flags.arguments()[0];
  const absl::Status pinned =
      removes ? RemovePins(folder) : PinSites(folder, digest);
  return pinned.ok() ? kExitOk : Complain(pinned);
}

}  // namespace parley
