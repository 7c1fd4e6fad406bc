#include "server/program/authority_follower.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/certs/online_authority.h"
#include "common/certs/revocation_receipt.h"
#include "common/files/file_io.h"
#include "common/rpc/tls/key_material.h"
#include "server/access/access_files.h"

namespace parley {
namespace {

// Restores the revocations of `earlier` if `latest` lacks any, as it does after
// an older file has been copied over the authority's list.
absl::Status KeepRevocations(const std::string& authority,
                             const KeyMaterial& earlier,
                             const KeyMaterial& latest, Access* access) {
  if (std::ranges::all_of(
          earlier.trust->lists().all(), [&latest](const CrlPtr& list) {
            return latest.trust->lists().Missing(list.get()).empty();
          })) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(
      const auto folder,
      AuthorityFolder::Open(authority, AuthorityFolder::kServe, absl::Now()));
  PARLEY_ASSIGN_OR_RETURN(const std::string recovered,
                          RecoverRevocations(*folder, earlier.crl));
  const std::string text = absl::StrCat(
      "the revocation list was replaced with an older one; ",
      recovered.empty() ? "make sure that --tls-crl has the authority's crl.pem"
                        : recovered);
  access->Record("recovered", {}, "", text);
  LogWarning(text);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::function<void()>> AuthorityFollower(
    const ServerSettings& settings, Access* access) {
  if (settings.authority.empty()) return std::function<void()>();
  PARLEY_ASSIGN_OR_RETURN(
      const std::shared_ptr<RevocationReceipt> receipt,
      RevocationReceipt::Create(settings.authority, settings.folder));
  return [receipt, access, authority = settings.authority,
          addresses = ChangingFile(settings.authority + "/" + kAddressesFile),
          tls = settings.rpc.security.tls,
          earlier = LatestKeys(settings.rpc.security.tls).value_or(nullptr),
          failure = absl::Status(),
          confirmed = std::shared_ptr<const KeyMaterial>()]() mutable {
    if (addresses.HasChanged()) access->MarkKitsOutdated();
    const auto keys = LatestKeys(tls);
    if (!keys.ok()) return;
    if (*keys != confirmed) {
      access->MarkKitsOutdated();
      access->ReviewOpenCalls();
      if (receipt->Confirm((*keys)->crl).ok()) confirmed = *keys;
    }
    const absl::Status kept =
        earlier == nullptr || earlier == *keys
            ? absl::OkStatus()
            : KeepRevocations(authority, *earlier, **keys, access);
    if (kept.ok()) {
      earlier = *keys;
    } else if (std::exchange(failure, kept) != kept) {
      LogWarning(
          "revoked members are admitted again, because the revocation list has "
          "lost entries that cannot be restored: ",
          kept.message());
    }
  };
}

}  // namespace parley
