#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/session/site.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/certs/signing.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/rpc/address.h"
#include "common/rpc/member_client.h"
#include "common/rpc/tls/key_material.h"
#include "common/setup/own_data_form.h"
#include "modules/tables/client/datasets.h"
#include "modules/tables/client/load_datasets.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/enrol_member.h"
#include "tools/shared/consortium_folder.h"
#include "tools/shared/pipes.h"

namespace parley {
namespace {

constexpr char kInvitationVariable[] = "PARLEY_INVITATION";

constexpr char kFirstSiteFile[] =
    R"(# This site's limits; see "Controlling a site" in Parley's manual.
# Restart the site after a change.
max_parameters: 100000000
max_task_minutes: 240
)";
// A device has few rows, and takes part in no study.
constexpr char kFirstDisclosureRules[] = R"(

# Check every run for results that describe fewer rows or reveal a single one.
min_rows: 10
disclosure {
  # After `parley pin`, small counts enter the secure sums of Table 1 and trees.
  # This trusts the coordinator to withhold the totals that are still small.
  pool_with_pinned_sites: true
}
# If a person can have several rows, name the column that identifies them:
# unit_column: "patient_id"

# Hold each study or other run until this site's administrator has approved it:
# approval {}
)";

struct JoinRequest {
  std::optional<Invitation> invitation;
  std::string folder, data, site;
  std::vector<std::string> addresses;
  std::optional<std::vector<std::string>> client_flags;
  bool no_start = false;

  bool has_site_flags() const {
    return !data.empty() || !site.empty() || client_flags;
  }
};

// Fills in the invitation and the folder. No error quotes the argument, which
// may be a damaged invitation.
absl::Status ReadJoinArgument(std::string argument, JoinRequest& request) {
  if (argument.empty()) {
    argument =
        std::string(absl::NullSafeStringView(std::getenv(kInvitationVariable)));
  } else if (argument == "-") {
    std::getline(std::cin, argument);
    if (argument.empty()) return ParseInvitation("").status();
  } else if (request.folder.empty() && IsPresent(argument)) {
    request.folder = std::exchange(argument, "");
  } else if (argument.find_first_of(":@") == argument.npos) {
    return absl::InvalidArgumentError(
        "the argument is neither an invitation, which begins with parley://, "
        "nor the folder of a member");
  }
  unsetenv(kInvitationVariable);
  if (!argument.empty()) {
    PARLEY_ASSIGN_OR_RETURN(request.invitation, ParseInvitation(argument));
    if (!request.addresses.empty()) {
      request.invitation->addresses = request.addresses;
    }
    if (request.folder.empty()) {
      request.folder = request.invitation->role == "client"
                           ? request.invitation->name
                           : PersonalFolder();
    }
  }
  if (request.folder.empty() && !request.addresses.empty()) {
    request.folder = PersonalFolder();
  }
  if (request.folder.empty()) {
    return absl::InvalidArgumentError(
        argument.empty() ? "missing argument: LINE|DIR"
                         : "HOME is not set; choose a folder with --dir");
  }
  request.folder = FullPath(request.folder);
  return absl::OkStatus();
}

// Returns the deepest folder that holds all the site's data, or an empty string
// if it has none.
absl::StatusOr<std::string> FolderOfSiteData(const std::string& own_data,
                                             const v1::Site& site) {
  std::vector<std::string> specs;
  if (!own_data.empty()) specs.push_back(own_data);
  for (const auto& dataset : site.dataset()) {
    if (!IsQuery(dataset)) specs.push_back(dataset.data());
  }
  std::filesystem::path root;
  for (const std::string& spec : specs) {
    PARLEY_ASSIGN_OR_RETURN(auto kind, ReadOwnDataForm(spec));
    for (const std::string& name : PathsOf({.kind = std::move(kind)})) {
      PARLEY_RETURN_IF_ERROR(CheckNotPipe(name, "a restarted site"));
      std::error_code error;
      auto path = std::filesystem::weakly_canonical(name, error);
      if (!std::filesystem::is_directory(path, error)) path.remove_filename();
      if (root.empty()) root = path;
      std::filesystem::path common;
      const auto end = std::ranges::mismatch(root, path).in1;
      for (auto it = root.begin(); it != end; ++it) common /= *it;
      root = common;
    }
  }
  return root.string();
}

// Warns about settings in the site file `earlier` that `site` omits or changes,
// and fails if it omits pins.
absl::Status CheckOmittedSettings(const std::string& earlier,
                                  const v1::Site& site) {
  absl::StatusOr<v1::Site> before = LoadSite(earlier);
  if (!before.ok()) {
    LogWarning("cannot tell which limits or pins of ", earlier,
               " the new site file omits: ", before.status().message());
    return absl::OkStatus();
  }
  if (!before->secure_sum().sites().empty() &&
      site.secure_sum().sites().empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the new site file lacks the pinned keys of ", earlier,
                     "; copy its secure_sum block, or delete that block to "
                     "give up the pins"));
  }
  before->clear_resolved();
  before->clear_ledger();  // LoadSite fills it in.
  std::vector<const google::protobuf::FieldDescriptor*> had;
  v1::Site::GetReflection()->ListFields(*before, &had);
  std::vector<std::string> omitted;
  for (const auto* field : had) {
    if (!google::protobuf::util::MessageDifferencer().CompareWithFields(
            *before, site, {field}, {field}))
      omitted.emplace_back(field->name());
  }
  if (!omitted.empty()) {
    LogWarning("the new site file omits or changes these settings of ", earlier,
               ": ", absl::StrJoin(omitted, ", "));
  }
  return absl::OkStatus();
}

// Returns whether one of the site's data sets is the file of `data`.
bool IsFileOfDataset(const std::string& data, const v1::Site& site) {
  const auto paths_of = [](const std::string& spec) {
    auto kind = ReadOwnDataForm(spec);
    return kind.ok() ? PathsOf({.kind = *std::move(kind)})
                     : std::vector<std::string>();
  };
  const std::vector<std::string> own = paths_of(data);
  return std::ranges::any_of(site.dataset(), [&](const auto& dataset) {
    const std::vector<std::string> other = paths_of(dataset.data());
    std::error_code ignored;
    return !own.empty() && !other.empty() &&
           std::filesystem::equivalent(own[0], other[0], ignored);
  });
}

// Updates `settings` from the request, and returns the client's flags.
absl::StatusOr<ProgramFlags> ConfigureSite(const JoinRequest& request,
                                           v1::JoinSettings& settings) {
  const std::string& folder = request.folder;
  const std::string before = settings.SerializeAsString();
  const std::string earlier_site = SiteFileOf(folder, settings);
  const bool has_joined = IsPresent(folder + kJoinSettings);
  if (request.data == "none") {
    settings.clear_data();
  } else if (!request.data.empty()) {
    PARLEY_RETURN_IF_ERROR(ReadOwnDataForm(request.data).status());
    settings.set_data(SpecInFolder(request.data, FullPath(".")));
  }
  if (!request.site.empty()) settings.set_site(FullPath(request.site));
  if (request.client_flags)
    ReplaceSavedFlags(*request.client_flags, *settings.mutable_client_flags());
  if (settings.SerializeAsString() != before) settings.set_checked(false);
  const std::string site = SiteFileOf(folder, settings);
  v1::Site limits;
  if (!settings.site().empty() || IsPresent(site)) {
    PARLEY_ASSIGN_OR_RETURN(limits, LoadSite(site));
  }
  // Otherwise it would offer the columns that the data set hides.
  if (request.data.empty() && IsFileOfDataset(settings.data(), limits)) {
    LogWarning("this site offers ", settings.data(), " only as a data set");
    settings.clear_data();
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string root,
                          FolderOfSiteData(settings.data(), limits));
  ProgramFlags flags(settings.client_flags());
  const auto overrides = [](const char* passed, const std::string& own) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the ", passed, " after -- would override ", own,
        "; end the command with -- and the flags that you want to keep"));
  };
  if (flags.Has("--server") && !request.addresses.empty())
    return overrides("--server", "--address");
  const std::vector<std::string> passed_data = flags.ValuesOf("--data");
  if (!request.data.empty() && !passed_data.empty() &&
      passed_data.back() != settings.data()) {
    return overrides(request.client_flags ? "--data" : "saved --data",
                     "--data " + request.data);
  }
  if (flags.Has("--site-file")) {
    return absl::InvalidArgumentError(
        "give --site-file before --, not after it");
  }
  if (root.empty() && limits.dataset().empty() && limits.app().empty() &&
      !flags.Has("--data") && !flags.Has("--app") &&
      (!request.no_start || request.data == "none")) {
    return absl::InvalidArgumentError(
        "a site needs data: add --data csv:FILE, or a --site-file that has a "
        "dataset or an app");
  }
  flags.AddDefault("--kit", folder + kMemberKit);
  flags.AddDefault("--tls-crl", ListsBesideKit(folder + kMemberKit));
  flags.AddDefault("--state", folder);
  flags.AddDefault("--site-file", site);
  flags.AddDefault("--data-root", root.empty() ? folder + "/data" : root);
  flags.AddDefault("--max-offline", "inf");
  if (!settings.data().empty()) flags.AddDefault("--data", settings.data());
  // Before the first enrolment, a folder has no site file to lose.
  if (site != earlier_site && (has_joined || IsPresent(earlier_site)))
    PARLEY_RETURN_IF_ERROR(CheckOmittedSettings(earlier_site, limits));
  const std::vector<std::string> offered = flags.ValuesOf("--data");
  if (!limits.dataset().empty() && !offered.empty()) {
    LogWarning("besides its data sets, this site offers all columns of ",
               offered.back(), "; to stop that, ",
               passed_data.empty() ? "start it with --data none"
                                   : "remove --data from the flags after --");
  }
  return flags;
}

TlsFiles MemberFiles(const std::string& folder) {
  return {.ca = "", .cert = "", .key = "", .kit = folder + kMemberKit};
}

// The kit changes only if the member's own coordinator responds there.
absl::Status Repoint(const JoinRequest& request) {
  const absl::Status refreshed =
      RefreshKit(MemberFiles(request.folder),
                 {.addresses = request.addresses, .forgets_addresses = true});
  if (!refreshed.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the address was not changed: ", refreshed.message()));
  }
  PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(request.folder + kMemberKit));
  absl::PrintF("%s now uses %s\n", kit.name, absl::StrJoin(kit.servers, ", "));
  return absl::OkStatus();
}

// Returns the request's flags for a shell, with paths that work in any folder.
std::string FlagsToRepeat(const JoinRequest& request,
                          const v1::JoinSettings& settings) {
  std::string text = request.no_start ? " --no-start" : "";
  if (!request.data.empty()) {
    absl::StrAppend(
        &text, " --data ",
        settings.data().empty() ? "none" : ShellWord(settings.data()));
  }
  if (!request.site.empty())
    absl::StrAppend(&text, " --site-file ", ShellWord(settings.site()));
  if (request.client_flags) {
    text += " --";
    for (const std::string& word : *request.client_flags)
      absl::StrAppend(&text, " ", ShellWord(word));
  }
  return text;
}

absl::Status StartSite(const JoinRequest& request, v1::JoinSettings& settings,
                       ProgramFlags flags, bool has_enrolled) {
  const std::string& folder = request.folder;
  const std::string again = "parley join " + ShellWord(folder);
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder + "/data"));
  if (settings.device()) flags.AddDefault("--device", "true");
  // A restart does not depend on the coordinator being up.
  if (!settings.checked() || (request.no_start && !settings.device())) {
    // This finds the address that responds. The checks explain any failure.
    RefreshKit(MemberFiles(folder), {.addresses = flags.ValuesOf("--server"),
                                     .timeout = absl::Seconds(5)})
        .IgnoreError();

    ProgramFlags check = flags;
    check.AddDefault("--check", "true");
    if (!check.Run("parley-client", folder)) {
      return absl::FailedPreconditionError(absl::StrCat(
          "The checks failed",
          !has_enrolled && request.has_site_flags()
              ? ", so the new flags were not saved"
              : "",
          ". This site keeps its certificate, so correct the "
          "problem and run this, with any flags that you want to change: ",
          again, FlagsToRepeat(request, settings),
          settings.client_flags().empty()
              ? ""
              : "\nOnly the client's flags go after --. If nothing follows "
                "the first --, they are removed."));
    }
    settings.set_checked(true);
    PARLEY_RETURN_IF_ERROR(
        WriteFolderSettings(folder + kJoinSettings, settings));
    absl::PrintF("To start this site from now on, run: %s\n", again);
  }
  if (request.no_start) return absl::OkStatus();
  if (!settings.device()) flags.AddDefault("--http", "127.0.0.1:0");
  return flags.Exec("parley-client", folder);
}

absl::Status CheckPerson(const std::string& folder, const Kit& kit) {
  const std::string path = folder + kMemberKit;
  PARLEY_RETURN_IF_ERROR(RefreshKit(MemberFiles(folder)));
  absl::PrintF(
      "The coordinator admits %s. %s\n", kit.name,
      folder == FullPath(PersonalFolder())
          ? "Commands such as `parley ls` now use it by default."
          : absl::StrCat("To use it, set PARLEY_HOME=", ShellWord(folder),
                         " or pass --kit ", ShellWord(path)));
  return absl::OkStatus();
}

// `settings` are saved with the invitation's mark.
absl::Status EnrolInFolder(const JoinRequest& request,
                           v1::JoinSettings& settings) {
  Invitation invitation = *request.invitation;
  const std::string& folder = request.folder;
  // The coordinator may have moved since a fleet's line was printed.
  const Kit kit = ReadKit(folder + kMemberKit).value_or(Kit());
  invitation.addresses.insert(invitation.addresses.end(), kit.servers.begin(),
                              kit.servers.end());
  PARLEY_RETURN_IF_ERROR(EnrolWith(invitation, folder + kMemberKit));
  settings.set_invitation_sha256(Sha256Hex(invitation.secret));
  settings.set_device(invitation.is_fleet);
  // The checks transfer 32 MiB, which is too much for each device of a fleet.
  settings.set_checked(invitation.is_fleet);
  // Only now, since a lost file must not give way to weaker limits.
  const std::string site = folder + kDefaultSiteFile;
  if (invitation.role == "client" && settings.site().empty() &&
      !IsPresent(site)) {
    PARLEY_RETURN_IF_ERROR(ReplaceFile(
        site, absl::StrCat(kFirstSiteFile,
                           invitation.is_fleet ? "" : kFirstDisclosureRules)));
  }
  return WriteFolderSettings(folder + kJoinSettings, settings);
}

// A service may pass the same invitation at every start. A device uses it again
// if it has been off until its certificate expired.
bool NeedsEnrolment(const JoinRequest& request,
                    const v1::JoinSettings& settings) {
  if (!request.invitation) return false;
  if (!IsPresent(request.folder + kMemberKit) ||
      settings.invitation_sha256() != Sha256Hex(request.invitation->secret)) {
    return true;
  }
  const auto keys = LatestKeys(MemberFiles(request.folder));
  return settings.device() && keys.ok() && (*keys)->end < absl::Now();
}

// InvalidArgument stands for wrong usage.
absl::Status JoinConsortium(const JoinRequest& request) {
  const std::string& folder = request.folder;
  const std::string kit_file = folder + kMemberKit;
  v1::JoinSettings settings;
  const absl::Status read =
      ReadFolderSettings(folder + kJoinSettings, settings);
  if (!absl::IsNotFound(read)) PARLEY_RETURN_IF_ERROR(read);
  const bool enrols = NeedsEnrolment(request, settings);
  std::string role = enrols ? request.invitation->role : "";
  if (!enrols) {
    if (!IsPresent(kit_file)) {
      return absl::InvalidArgumentError(
          absl::StrCat("nobody has joined in ", folder,
                       "; pass the line that `parley invite` printed"));
    }
    PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(kit_file));
    const auto chain = ParseCertificates(kit.cert);
    if (chain.empty()) return absl::DataLossError(kit_file + " is damaged");
    role = SubjectOf(chain[0].get()).role;
  }
  // Mistakes in the flags are reported before the invitation is used.
  std::optional<ProgramFlags> client;
  if (role == "client") {
    PARLEY_ASSIGN_OR_RETURN(client, ConfigureSite(request, settings));
  } else if (request.has_site_flags()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--data, --site-file and -- are for sites, but this member's role is ",
        RoleInInvitation(role)));
  }
  const bool is_new = !IsPresent(folder);
  PARLEY_RETURN_IF_ERROR(MakePrivateFolder(folder));
  const bool was_running = HasRunningProcess(folder);
  // A running site follows its kit, so only a start and the first enrolment
  // need the lock.
  const absl::Status alone =
      (client && !request.no_start) || (enrols && !IsPresent(kit_file))
          ? LockUntilExit(folder + kProcessLock, "the member in " + folder)
          : absl::OkStatus();
  if (!enrols && !request.addresses.empty() &&
      (alone.ok() || !request.has_site_flags())) {
    PARLEY_RETURN_IF_ERROR(Repoint(request));
    if (absl::IsAlreadyExists(alone)) return absl::OkStatus();
  }
  PARLEY_RETURN_IF_ERROR(alone);
  if (enrols) {
    const absl::Status enrolled = EnrolInFolder(request, settings);
    // After other errors, the invitation may be tied to the new key.
    if (std::error_code ignored; is_new && absl::IsPermissionDenied(enrolled)) {
      std::filesystem::remove_all(folder, ignored);
    }
    PARLEY_RETURN_IF_ERROR(enrolled);
  }
  if (client) {
    PARLEY_RETURN_IF_ERROR(
        StartSite(request, settings, *std::move(client), enrols));
    if (was_running) {
      LogWarning(
          "this site is running, so changes to its data or limits take effect "
          "only after a restart");
    }
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const Kit kit, ReadKit(kit_file));
  return CheckPerson(folder, kit);
}

}  // namespace

int JoinCommand(int argc, const char* const* argv) {
  JoinRequest request;
  Flags flags(
      {"parley join", "LINE|DIR [-- FLAG...]",
       "Joins a coordinator with the LINE from `parley invite`. It creates a\n"
       "key, verifies the coordinator and obtains a certificate, which then\n"
       "renews itself. A site also runs the checks of `parley-client "
       "--check`,\n"
       "shows the link to its administrator's page, and serves runs until it\n"
       "is stopped.\n",
       "To keep LINE out of the process table, pass - and write it to "
       "standard\n"
       "input, or omit it and set PARLEY_INVITATION.\n"
       "\n"
       "Flags after -- go to parley-client, which runs in the member's "
       "folder.\n"
       "That folder remembers all flags, so a restart needs only DIR. The\n"
       "page has a free port unless you add `-- --http 127.0.0.1:PORT`, and\n"
       "`-- --http=` turns it off.\n"
       "\n"
       "Once an analyst has joined, commands such as `parley fit` and\n"
       "`parley ls` use this coordinator unless they are given another.\n"
       "\n"
       "Examples:\n"
       "  $ parley join LINE --data csv:north.csv\n"
       "  $ parley join north\n"
       "  $ parley join north --address new.example:7070\n",
       0, 1});
  flags.Add("dir", &request.folder, "DIR",
            "The member's folder. Default: ./NAME for a site. For\n"
            "others, $PARLEY_HOME or else ~/.config/parley.");
  flags.Add("data", &request.data, "DATA",
            "The site's own data, in a form of parley-client's --data,\n"
            "such as csv:FILE. The value none withdraws it.");
  flags.Add("site-file", &request.site, "FILE",
            "The site's limits and data sets. Default: site.textproto\n"
            "in its folder, which is created with basic limits.");
  flags.Add("address", &request.addresses, "HOST:PORT",
            "The coordinator's new address, if the member has missed a\n"
            "move; may be repeated. A running site follows by itself.");
  flags.Add("no-start", &request.no_start, "",
            "Join and run the checks, but do not start the site.");
  request.client_flags = TakePassedFlags(argc, argv);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  absl::Status status = flags.CheckNotEmpty({"dir", "data", "site-file"});
  for (const std::string& address : request.addresses) {
    status.Update(CheckAddress(address));
  }
  status.Update(ReadJoinArgument(
      flags.arguments().empty() ? "" : flags.arguments()[0], request));
  if (status.ok()) status = JoinConsortium(request);
  std::fflush(stdout);
  if (absl::IsInvalidArgument(status)) return flags.UsageError(status);
  return status.ok() ? kExitOk : Complain(status);
}

}  // namespace parley
