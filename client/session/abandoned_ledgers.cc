#include "client/session/abandoned_ledgers.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "client/privacy/dp_request.h"
#include "client/session/site.h"
#include "client/state/ledger.h"

namespace parley {
namespace {

// Returns -1 if there is no charge. An exact analysis counts as one.
int64_t LastChargeTime(const LedgerAccounts& accounts) {
  int64_t last = -1;
  for (const LedgerAccounts::Account& account : accounts.accounts()) {
    last = std::max(last, account.last_seconds);
  }
  for (const v1::LedgerEntry& entry : accounts.exceptions()) {
    last = std::max(last, entry.unix_seconds());
  }
  return last;
}

bool UsesLedger(const v1::Site& site, const std::string& ledger) {
  std::error_code error;
  return std::filesystem::equivalent(ledger, site.ledger(), error) ||
         std::ranges::any_of(site.dataset(), [&](const auto& dataset) {
           return UsesLedger(dataset.limits(), ledger);
         });
}

}  // namespace

std::vector<std::string> FindAbandonedLedgers(const std::string& site_file,
                                              const v1::Site& site) {
  constexpr uintmax_t kMaxSiteFileBytes = 64 << 10;
  if (site.ledger().empty()) return {};
  std::error_code error;
  const std::vector<std::string> files =
      RegularFilesIn(std::filesystem::absolute(site_file, error).parent_path());
  std::vector<std::string> ledgers;
  for (const std::string& file : files) {
    if ((file.ends_with(kLedgerSuffix) ||
         std::ranges::binary_search(files, file + kLengthSuffix)) &&
        !std::filesystem::equivalent(file, site.ledger(), error)) {
      ledgers.push_back(file);
    }
  }
  for (const std::string& file : files) {
    if (ledgers.empty()) return {};
    // An editor's backup of the site's file does not keep a ledger in use.
    if (std::filesystem::file_size(file, error) > kMaxSiteFileBytes ||
        file.ends_with("~") || file.ends_with(".bak")) {
      continue;
    }
    const absl::StatusOr<v1::Site> other = LoadSite(file);
    std::erase_if(ledgers, [&](const std::string& ledger) {
      return other.ok() &&
             !std::filesystem::equivalent(file, site_file, error) &&
             (ledger == file + kLedgerSuffix || UsesLedger(*other, ledger));
    });
  }
  const absl::StatusOr<LedgerAccounts> own = Ledger::Read(site.ledger());
  const int64_t since =
      std::max<int64_t>(own.ok() ? LastChargeTime(*own) : 0, 0);
  std::erase_if(ledgers, [&](const std::string& ledger) {
    const absl::StatusOr<LedgerAccounts> accounts = Ledger::Read(ledger);
    // A new ledger must not start beside one whose charges are unknown.
    if (!accounts.ok())
      return since > 0 || !absl::IsDataLoss(accounts.status());
    return LastChargeTime(*accounts) < since ||
           IsClientLedger(ledger, *accounts);
  });
  return ledgers;
}

absl::Status AdoptAbandonedLedgers(const std::string& site_file,
                                   const v1::Site& site) {
  Ledger::Options options = LedgerOptionsOf({.client = "", .site = site});
  options.earlier = FindAbandonedLedgers(site_file, site);
  return options.earlier.empty() ? absl::OkStatus()
                                 : Ledger::Open(std::move(options)).status();
}

absl::Status CheckNotRenamed(const std::string& site_file, const v1::Site& site,
                             const v1::SiteDataset& dataset) {
  std::error_code error;
  if (!dataset.limits().has_max_epsilon() ||
      std::filesystem::exists(dataset.limits().ledger(), error)) {
    return absl::OkStatus();
  }
  const std::string prefix =
      std::filesystem::path(site_file).filename().string() + ".";
  for (const std::string& ledger :
       FindAbandonedLedgers(site_file, dataset.limits())) {
    const std::string name = std::filesystem::path(ledger).stem();
    if (UsesLedger(site, ledger) ||
        !(name.starts_with(prefix) || name.ends_with("." + dataset.name()))) {
      continue;
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "its budget would start anew, although no data set uses the privacy "
        "ledger ",
        ledger,
        " any more; if that ledger covers the same people, name it in "
        "limits.ledger, or else move it to another folder"));
  }
  return absl::OkStatus();
}

}  // namespace parley
