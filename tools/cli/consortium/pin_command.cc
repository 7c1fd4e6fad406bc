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
#include "absl/strings/str_split.h"
#include "client/session/site.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/invitation.h"
#include "common/certs/request.h"
#include "common/config/config_text.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/files/rewrite_file.h"
#include "common/rpc/member_client.h"
#include "tools/cli/command.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

constexpr char kPinMark[] = "  # parley pin";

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

// Returns a site's file with these pins in place of the earlier ones. All other
// text stays as its administrator wrote it.
std::string WithPins(const std::string& text, const v1::Site& site,
                     const KeysByName& keys) {
  std::vector<std::string> lines = absl::StrSplit(text, '\n');
  std::erase_if(lines,
                [](const auto& line) { return line.ends_with(kPinMark); });
  std::string pins;
  // A plan can waive pins alone, so an earlier requirement must stay visible.
  if (site.has_secure_sum() && site.secure_sum().ByteSizeLong() == 0)
    pins = "\n  min_other_sites: 2";
  for (const auto& [name, key] : keys) {
    absl::StrAppend(&pins, "\n  sites { name: \"", name, "\" key: \"", key,
                    "\" }", kPinMark);
  }
  std::string rest = absl::StrJoin(lines, "\n");
  const ConfigText::Place place =
      ConfigText::Parse(rest, v1::Site::default_instance()).Find("secure_sum");
  if (!place.exact) return absl::StrCat(rest, "\nsecure_sum {", pins, "\n}\n");
  size_t at = 0;
  for (int i = 1; i < place.line; ++i) at = rest.find('\n', at) + 1;
  at = rest.find_first_of("{<", rest.find("secure_sum", at)) + 1;
  return rest.insert(at, rest[at] == '\n' ? pins : pins + "\n");
}

absl::Status WritePins(const std::string& path, const KeysByName& keys) {
  PARLEY_ASSIGN_OR_RETURN(const v1::Site before, LoadSite(path));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(path));
  // The site's file is replaced only by one that the client will accept.
  const std::string pinned = WithPins(text, before, keys);
  const std::string trial = path + ".pinned";
  PARLEY_RETURN_IF_ERROR(ReplacePrivateFile(trial, pinned));
  const absl::StatusOr<v1::Site> site = LoadSite(trial);
  unlink(trial.c_str());
  PARLEY_RETURN_IF_ERROR(site.status());
  if (site->secure_sum().sites_size() != std::ssize(keys)) {
    return absl::FailedPreconditionError(absl::StrCat(
        path, " has pins that were written by hand; remove them first"));
  }
  return RewriteFile(path, pinned);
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

absl::Status PinSites(const std::string& folder, const std::string& expected) {
  if (!IsPresent(folder + kMemberKit)) {
    return absl::NotFoundError(
        folder + " is not the folder of a site that has used `parley join`");
  }
  v1::JoinSettings settings;
  PARLEY_RETURN_IF_ERROR(ReadFolderSettings(folder + kJoinSettings, settings));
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
  const std::string site = SiteFileOf(folder, settings);
  PARLEY_RETURN_IF_ERROR(WritePins(site, keys));
  absl::PrintF(
      "Pinned %d sites in %s. After a restart, this site takes part only in "
      "secure sums with them, unless it approves a plan that asks for an "
      "exception.\n",
      keys.size(), site);
  return absl::OkStatus();
}

}  // namespace

int PinCommand(int argc, const char* const* argv) {
  std::string digest;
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
       "The keys replace earlier pins in the site's file. After a restart, "
       "the\n"
       "site refuses runs without a secure sum, or with any other site.\n"
       "It can approve an exception for a study with results by site, unless\n"
       "its file sets secure_sum.min_other_sites.\n"
       "\n"
       "Example:\n"
       "  $ parley pin north\n",
       1, 1});
  flags.Add("digest", &digest, "DIGEST",
            "Pin without asking if the list has this digest.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (const absl::Status s = flags.CheckNotEmpty({"digest"}); !s.ok()) {
    return flags.UsageError(s);
  }
  const absl::Status pinned = PinSites(flags.arguments()[0], digest);
  return pinned.ok() ? kExitOk : Complain(pinned);
}

}  // namespace parley
