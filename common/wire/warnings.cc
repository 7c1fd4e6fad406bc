#include "common/wire/warnings.h"

#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/utf8.h"

namespace parley {
namespace {

constexpr size_t kMaxWarningsOfSite = 21;
constexpr size_t kMaxCodeBytes = 64, kMaxSubjectBytes = 200;
constexpr size_t kMaxWarningBytes = 600;

}  // namespace

void AddPublicWarnings(const Warnings& warnings, WarningField* field) {
  for (const Warning& warning : warnings) {
    if (!warning.is_public) continue;
    v1::Warning& message = *field->Add();
    message.set_code(warning.code);
    message.set_subject(ToUtf8(warning.subject));
    message.set_text(ToUtf8(warning.text));
    message.set_is_public(true);
  }
}

Warnings WarningsIn(const WarningField& field) {
  Warnings warnings;
  for (const v1::Warning& message : field) {
    warnings.push_back({message.code(), message.subject(), message.text(),
                        message.is_public()});
  }
  return warnings;
}

Warnings WarningsOfSite(const WarningField& field) {
  Warnings warnings;
  for (const v1::Warning& message : field) {
    if (warnings.size() == kMaxWarningsOfSite) break;
    warnings.push_back(
        PublicWarning(Printable(message.code(), kMaxCodeBytes),
                      Printable(message.subject(), kMaxSubjectBytes),
                      Printable(message.text(), kMaxWarningBytes)));
  }
  return warnings;
}

Warning AtSites(const std::vector<std::string>& sites, const Warning& warning) {
  const std::string names =
      Printable(absl::StrJoin(sites, ", "), kMaxWarningBytes);
  return PublicWarning(
      warning.code, warning.subject.empty() ? names : warning.subject,
      sites.size() > 1 ? "sites " : "site ", names, ": ", warning.text);
}

}  // namespace parley
