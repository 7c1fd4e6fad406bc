#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/certs/stored_invitations.h"
#include "common/files/file_io.h"
#include "server/host/site_file.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

struct MemberRow {
  std::string role, state;
  absl::Time expires;
  int64_t last_contact = 0;
  int64_t uses = 0, max_uses = 0;  // Of a fleet's latest invitation.
  int64_t devices = 0;             // All that have ever joined the fleet.
};

MemberRow RowOfInvitation(const v1::StoredInvitation& stored,
                          InvitationState state) {
  return {.role = stored.max_devices() > 0 ? "fleet"
                                           : RoleInInvitation(stored.role()),
          .state = state == InvitationState::kOpen      ? "invited"
                   : state == InvitationState::kExpired ? "invitation expired"
                   : state == InvitationState::kUsed    ? "invitation used"
                                                     : "invitation withdrawn",
          .expires = absl::FromUnixSeconds(stored.expires()),
          .uses = stored.devices(),
          .max_uses = stored.max_devices()};
}

MemberRow RowOfCertificate(const CertificateEntry& entry, int64_t last_contact,
                           absl::Time now) {
  const bool never_started =
      entry.subject.role == "client" && last_contact == 0;
  return {RoleInInvitation(entry.subject.role),
          entry.revoked            ? "revoked"
          : entry.period.end < now ? "expired"
          : never_started          ? "never started"
          : entry.EndsSoon(now)    ? "expires soon"
                                   : "admitted",
          entry.period.end, last_contact};
}

absl::StatusOr<std::map<std::string, MemberRow>> ListMembers(
    const std::string& hub) {
  PARLEY_RETURN_IF_ERROR(ReadServeSettings(hub).status());
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(AuthorityIn(hub), AuthorityFolder::kRead,
                            absl::Now()));
  PARLEY_ASSIGN_OR_RETURN(const auto invitations, ReadInvitations(*folder));
  const auto sites = ReadWhole(absl::StrCat(hub, kServeQueue, "/", kSitesFile));
  if (!absl::IsNotFound(sites.status())) PARLEY_RETURN_IF_ERROR(sites.status());
  std::map<std::string, int64_t> contacts, devices;
  for (const v1::SiteStatus& site : ParseSites(sites.value_or("")).sites) {
    contacts[site.name()] = site.last_contact();
  }

  std::map<std::string, MemberRow> rows;
  PARLEY_ASSIGN_OR_RETURN(const auto files, ListFolderEntries(folder->path()));
  for (const std::string& file : files) {
    const std::string name(absl::StripSuffix(file, ".pem"));
    const auto fleet = invitations.find(FleetOfDevice(name));
    if (name == file) continue;
    if (fleet != invitations.end() && fleet->second.max_devices() > 0) {
      ++devices[fleet->first];
      continue;
    }
    if (const auto entry = folder->Find(name)) {
      rows[name] = RowOfCertificate(*entry, contacts[name], folder->now());
    }
  }
  for (const auto& [name, stored] : invitations) {
    const InvitationState state = StateOfInvitation(*folder, name, stored);
    const std::optional<CertificateEntry> entry = folder->Find(name);
    if (!entry ||
        (state == InvitationState::kOpen && !entry->IsInForce(folder->now()))) {
      rows[name] = RowOfInvitation(stored, state);
      rows[name].devices = devices[name];
    }
  }
  PARLEY_RETURN_IF_ERROR(folder->status());
  return rows;
}

Json MemberJson(const std::string& name, const MemberRow& row) {
  Json json = Json::Object();
  json.Set("name", name)
      .Set("role", row.role)
      .Set("state", row.state)
      .Set("expires", TimeJson(row.expires))
      .Set("last_contact",
           row.last_contact == 0
               ? Json()
               : TimeJson(absl::FromUnixSeconds(row.last_contact)));
  if (row.max_uses > 0) {
    json.Set("devices", row.devices)
        .Set("uses", row.uses)
        .Set("max_uses", row.max_uses);
  }
  return json;
}

}  // namespace

int MembersCommand(int argc, const char* const* argv) {
  bool json = false;
  Flags flags(
      {"parley members", "[DIR]",
       "Lists the members and invitations of the coordinator in DIR, which is\n"
       "the current folder by default. The coordinator need not be running.\n",
       "EXPIRES is the end of the certificate, or else of the invitation. A\n"
       "site has never started if it has joined, but `parley sites` has not\n"
       "seen it. A fleet has one row; `parley certs list` names its devices.\n"
       "\n"
       "Example:\n"
       "  $ parley members hub\n",
       0, 1});
  flags.Add("json", &json, "", "Print one line of JSON per row.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto rows =
      ListMembers(flags.arguments().empty() ? "." : flags.arguments()[0]);
  if (!rows.ok()) return Complain(rows.status());
  std::vector<std::vector<std::string>> table = {
      {"NAME", "ROLE", "STATE", "EXPIRES", "LAST CONTACT"}};
  for (const auto& [name, row] : *rows) {
    if (json) absl::PrintF("%s\n", MemberJson(name, row).ToString());
    table.push_back(
        {Printable(name), Printable(row.role),
         row.max_uses == 0
             ? row.state
             : absl::StrCat(row.state, ", ", row.uses, " of ", row.max_uses,
                            " used; ", row.devices, " ever joined"),
         MinuteOf(row.expires),
         row.last_contact == 0
             ? "-"
             : MinuteOf(absl::FromUnixSeconds(row.last_contact))});
  }
  if (!json) absl::PrintF("%s", FormatTable(table));
  return kExitOk;
}

}  // namespace parley
