#include "server/run/site_warnings.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/wire/fingerprint.h"

namespace parley {
namespace {

constexpr size_t kMaxWarningTexts = 100, kMaxWarnedSites = 20,
                 kMaxWarningBytes = 600, kMaxFingerprints = 10000;

}  // namespace

void SiteWarnings::Add(const std::string& site,
                       const v1::ClientMessage& message) {
  for (const std::string& text : message.warnings()) {
    if (all_.size() < kMaxWarningTexts)
      Warn(site, Printable(text, kMaxWarningBytes));
  }
  constexpr char kNotFinite[] =
      "loss_not_finite";  // A metric of parley.torch.Site.
  if (message.update_ready().scalars().contains(kNotFinite) ||
      std::ranges::any_of(message.peer_reports().report(),
                          [&](const auto& report) {
                            return report.scalars().contains(kNotFinite);
                          })) {
    Warn(site,
         "a loss was NaN or infinite, and is left out of the run's figures");
  }
  Compare(site, message.update_ready().task().round(),
          message.update_ready().fingerprint());
  for (const v1::PeerReport& report : message.peer_reports().report())
    Compare(site, report.round(), report.fingerprint());
}

void SiteWarnings::Warn(const std::string& site, const std::string& text) {
  // The sites' own texts cannot take the second half.
  if (all_.size() >= 2 * kMaxWarningTexts && !all_.contains(text)) return;
  std::set<std::string>& sites = all_[text];
  if (sites.size() < kMaxWarnedSites && sites.insert(site).second)
    new_[text].insert(site);
}

void SiteWarnings::Compare(const std::string& site, int64_t round,
                           uint64_t fingerprint) {
  if (fingerprint == 0) return;
  if (senders_.size() >= kMaxFingerprints) senders_.erase(senders_.begin());
  const std::string& first =
      senders_.try_emplace({round, fingerprint}, site).first->second;
  if (first == site) return;
  Warn(first, kIdenticalUpdates);
  Warn(site, kIdenticalUpdates);
}

std::vector<std::string> SiteWarnings::Take() {
  std::vector<std::string> warnings;
  for (const auto& [text, sites] : std::exchange(new_, {})) {
    warnings.push_back(absl::StrCat(
        sites.size() > 1 ? "sites " : "site ", absl::StrJoin(sites, ", "),
        all_[text].size() < kMaxWarnedSites ? "" : " and perhaps others", ": ",
        text));
  }
  return warnings;
}

}  // namespace parley
