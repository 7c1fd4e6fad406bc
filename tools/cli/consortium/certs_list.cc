#include <algorithm>
#include <array>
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
#include "common/base/json.h"
#include "common/certs/authority_folder.h"
#include "common/certs/invitation.h"
#include "tools/cli/command.h"
#include "tools/cli/consortium/certs.h"
#include "tools/shared/consortium_folder.h"

namespace parley {
namespace {

struct Listed {
  CertificateEntry entry;
  std::string state;
  absl::StatusOr<bool> key_held;
};

std::string StateOf(const CertificateEntry& entry, absl::Time now) {
  if (entry.revoked) return "revoked";
  if (entry.period.end < now) return "ended";
  return entry.EndsSoon(now) ? "ends soon" : "valid";
}

std::vector<Listed> ListOf(const AuthorityFolder& folder, absl::Time now) {
  std::vector<Listed> rows;
  std::error_code error;
  const bool can_sign = std::filesystem::exists(folder.Path("ca.key"), error);
  for (CertificateEntry& entry : folder.Authorities()) {
    entry.subject = {kAuthorityName, "authority", {}};
    std::string state = rows.empty() ? StateOf(entry, now) : "replaced";
    rows.push_back({std::move(entry), std::move(state), can_sign});
  }
  for (CertificateEntry& entry : folder.Certificates()) {
    std::string state = StateOf(entry, now);
    absl::StatusOr<bool> held = folder.HoldsKey(entry.subject.name);
    rows.push_back({std::move(entry), std::move(state), std::move(held)});
  }
  return rows;
}

Json ToJson(const Listed& row) {
  const CertificateEntry& entry = row.entry;
  Json json = Json::Object();
  json.Set("name", entry.subject.name)
      .Set("role", entry.subject.role)
      .Set("hosts", Json::Array(entry.subject.hosts))
      .Set("state", row.state)
      .Set("begin", TimeJson(entry.period.begin))
      .Set("end", TimeJson(entry.period.end))
      .Set("revoked", entry.revoked ? TimeJson(*entry.revoked) : Json())
      .Set("serial", entry.serial)
      .Set("fingerprint", entry.fingerprint)
      .Set("key_held", row.key_held.ok() ? Json(*row.key_held) : Json());
  return json;
}

void PrintTable(const std::vector<Listed>& rows) {
  size_t width = 4;
  for (const Listed& row : rows) {
    width = std::max(width, row.entry.subject.name.size());
  }
  const auto print = [width](absl::string_view name, absl::string_view role,
                             absl::string_view end, absl::string_view state,
                             absl::string_view held, absl::string_view key) {
    absl::PrintF("%-*s  %-11s  %-16s  %-9s  %-4s  %s\n",
                 static_cast<int>(width), name, role, end, state, held, key);
  };
  print("NAME", "ROLE", "UNTIL", "STATE", "KEY", "FINGERPRINT");
  for (const Listed& row : rows) {
    const char* held = "?";
    if (row.key_held.ok()) held = *row.key_held ? "here" : "site";
    print(row.entry.subject.name,
          row.entry.subject.role.empty()
              ? "-"
              : RoleInInvitation(row.entry.subject.role),
          MinuteOf(row.entry.period.end), row.state, held,
          row.entry.fingerprint);
  }
}

}  // namespace

int CertsList(int argc, const char* const* argv) {
  std::string path;
  bool json = false;
  Flags flags(
      {"parley certs list", "",
       "Lists the CA certificate and the latest certificate of each name.\n",
       "States:\n"
       "  valid      In force.\n"
       "  ends soon  Less than a third of its lifetime is left.\n"
       "  ended      Expired.\n"
       "  revoked    Revoked with parley certs revoke.\n"
       "  replaced   A previous CA certificate that sites may still use.\n"
       "\n"
       "KEY says where the private key is:\n"
       "  here       In the authority's folder.\n"
       "  site       Not in the folder, as after parley certs sign.\n"
       "  ?          The key file cannot be read.\n",
       0, 0});
  AddAuthorityFlag(flags, &path);
  flags.Add("json", &json, "", "Print one line of JSON per certificate.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const absl::Time now = absl::Now();
  const auto folder =
      AuthorityFolder::Open(AuthorityIn(path), AuthorityFolder::kRead, now);
  if (!folder.ok()) return Complain(folder.status());
  const std::vector<Listed> rows = ListOf(**folder, now);
  if (!(*folder)->status().ok()) return Complain((*folder)->status());
  if (!json) PrintTable(rows);
  for (const Listed& row : rows) {
    if (json) absl::PrintF("%s\n", ToJson(row).ToString());
  }
  return kExitOk;
}

}  // namespace parley
