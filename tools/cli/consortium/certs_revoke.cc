#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/certs/page_passwords.h"
#include "common/certs/revocation_receipt.h"
#include "common/certs/stored_invitations.h"
#include "common/files/file_io.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"
#include "tools/shared/run_folder.h"

namespace parley {
namespace {

// Returns what revoking `name` will have done.
absl::StatusOr<std::string> DescribeRevocation(const AuthorityFolder& folder,
                                               const std::string& name) {
  const std::optional<CertificateEntry> known = folder.Find(name);
  if (!known && (name == kAuthorityName ||
                 !IsMemberName(absl::StripSuffix(name, "-*")))) {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", name, "\" is neither a member's name nor of the form PREFIX-*"));
  }
  if (name.ends_with("-*")) {
    PARLEY_ASSIGN_OR_RETURN(const auto files, ListFolderEntries(folder.path()));
    const auto matches =
        std::ranges::count_if(files, [&](const std::string& file) {
          return file.starts_with(name.substr(0, name.size() - 1)) &&
                 file.ends_with(".pem");
        });
    return absl::StrCat("revoked all members and invitations that match ", name,
                        "; this folder knows ", matches,
                        matches == 0 ? " such members, so check the spelling"
                                     : " such members");
  }
  const auto invitation = ReadInvitation(folder.path(), name);
  if (invitation.ok() && invitation->max_devices() > 0) {
    return absl::StrCat("withdrew the invitation of the fleet ", name,
                        "; its devices stay admitted unless you revoke '", name,
                        "-*'");
  }
  if (invitation.ok() &&
      StateOfInvitation(folder, name, *invitation) == InvitationState::kOpen) {
    return absl::StrCat("withdrew the invitation of ", name,
                        ", and revoked any certificate in that name");
  }
  if (known && known->subject.role == "coordinator") {
    return absl::StrCat(
        "revoked ", name,
        "; warning: a coordinator that uses this certificate loses its sites "
        "until it has a new one, which a restart of `parley serve` issues");
  }
  if (known && known->subject.role == "client") {
    return absl::StrCat(
        "revoked ", name,
        "\nif other sites have pinned it, they need two partners without it, "
        "and must run `parley pin` again");
  }
  if (known || invitation.ok()) return "revoked " + name;
  return absl::StrCat(
      "warning: this folder has no record of ", name,
      ", so check the spelling; revoked any certificate in that name");
}

absl::StatusOr<std::vector<std::string>> RevokeNames(
    const std::string& path, const std::vector<std::string>& names) {
  PARLEY_ASSIGN_OR_RETURN(const auto folder, EditAuthority(path));
  std::vector<std::string> done;
  for (const std::string& name : names) {
    PARLEY_ASSIGN_OR_RETURN(done.emplace_back(),
                            DescribeRevocation(*folder, name));
  }
  PARLEY_RETURN_IF_ERROR(folder->Revoke(names));
  const absl::StatusOr<bool> had_passwords =
      RemovePagePasswords(*folder, folder->now() - absl::Seconds(1));
  if (!had_passwords.ok()) {
    return absl::UnavailableError(
        absl::StrCat("the revocation is saved, but no password was removed: ",
                     had_passwords.status().message(),
                     "\nCorrect that, and repeat this command."));
  }
  if (*had_passwords) absl::PrintF("%s\n", kRemovedPasswords);
  PARLEY_ASSIGN_OR_RETURN(const auto lines, PasswordsOfNonMembers(*folder));
  if (!lines.empty()) {
    done.push_back(absl::StrCat(
        "warning: ", FullPath(path + "/.." + kServeTokens),
        " still has passwords under names that are no member's (line ",
        absl::StrJoin(lines, ", "),
        "); delete any that belongs to a revoked person"));
  }
  return done;
}

// Returns the number of running coordinators, all of which enforce the list.
absl::StatusOr<int> AwaitConfirmation(const std::string& authority) {
  const std::string hub = FullPath(authority + "/..");
  const bool is_running =
      IsPresent(hub + kServeSettings) && IsRunning(hub + kServeQueue);
  PARLEY_ASSIGN_OR_RETURN(
      const int confirmed,
      RevocationReceipt::AwaitAll(authority, absl::Seconds(15)));
  if (confirmed > 0 || !is_running) return confirmed;
  return absl::FailedPreconditionError(
      "the running coordinator does not confirm revocations; restart it");
}

}  // namespace

int CertsRevoke(int argc, const char* const* argv) {
  std::string path;
  Flags flags(
      {"parley certs revoke", "NAME...",
       "Permanently revokes all certificates that each NAME has had, even if\n"
       "the folder has no record of them, and withdraws its invitation.\n"
       "PREFIX-* stands for all members whose names begin with PREFIX-.\n",
       "The revocations are listed in crl.pem, for programs with --tls-crl.\n"
       "If a coordinator runs with this authority, as that of `parley serve`\n"
       "does, the command fails unless it confirms the new list within 15 s.\n"
       "\n"
       "Examples:\n"
       "  $ parley certs revoke north --dir hub\n"
       "  $ parley certs revoke 'meter-*' --dir hub\n",
       1, kMostCertificates});
  AddAuthorityFlag(flags, &path);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  path = AuthorityIn(path);
  const auto done = RevokeNames(path, flags.arguments());
  if (!done.ok()) return Complain(done.status());
  const absl::StatusOr<int> confirmed = AwaitConfirmation(path);
  if (!confirmed.ok()) {
    return Complain(absl::UnavailableError(absl::StrCat(
        "the revocation is saved but may not be in force, because ",
        confirmed.status().message(),
        "\nCorrect that, and repeat this command.")));
  }
  absl::PrintF(
      "%s\nupdated %s/crl.pem; %s\n", absl::StrJoin(*done, "\n"), path,
      *confirmed > 0
          ? "the running coordinator has confirmed it"
          : "no coordinator has confirmed it, since none runs with this "
            "--authority; it takes effect wherever it is read with --tls-crl");
  return kExitOk;
}

}  // namespace parley
