#include "client/session/pins.h"

#include <filesystem>
#include <system_error>

#include "client/session/site.h"
#include "common/base/status_macros.h"

namespace parley {

absl::Status AddPins(const std::string& folder, v1::Site& site) {
  if (!site.secure_sum().sites().empty()) return absl::OkStatus();
  std::error_code ignored;
  const auto file =
      std::filesystem::symlink_status(folder + kPinsFile, ignored);
  if (folder.empty() || file.type() == std::filesystem::file_type::not_found) {
    if (!site.gossip().with_pinned_sites()) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "gossip.with_pinned_sites in the site file requires pins; run parley "
        "pin first");
  }
  PARLEY_ASSIGN_OR_RETURN(const v1::Site pinned, LoadSite(folder + kPinsFile));
  // A plan can waive pins alone, so the file's own requirement must stay
  // visible.
  if (site.has_secure_sum() && !site.secure_sum().has_min_other_sites())
    site.mutable_secure_sum()->set_min_other_sites(2);
  *site.mutable_secure_sum()->mutable_sites() = pinned.secure_sum().sites();
  return absl::OkStatus();
}

}  // namespace parley
