#include "server/run/site_warnings.h"

#include <algorithm>

#include "common/wire/fingerprint.h"
#include "common/wire/warnings.h"

namespace parley {
namespace {

constexpr size_t kMaxWarningTexts = 100, kMaxWarnedSites = 20,
                 kMaxFingerprints = 10000;

}  // namespace

void SiteWarnings::Add(const std::string& site,
                       const v1::ClientMessage& message) {
  for (const Warning& warning : WarningsOfSite(message.warnings())) {
    if (all_.size() < kMaxWarningTexts) Warn(site, warning);
  }
  constexpr char kNotFinite[] =
      "loss_not_finite";  // A metric of parley.torch.Site.
  if (message.update_ready().scalars().contains(kNotFinite) ||
      std::ranges::any_of(message.peer_reports().report(),
                          [&](const auto& report) {
                            return report.scalars().contains(kNotFinite);
                          })) {
    Warn(site, PublicWarning("loss_not_finite", "",
                             "a loss was NaN or infinite, and is left out of "
                             "the run's figures"));
  }
  Compare(site, message.update_ready().task().round(),
          message.update_ready().fingerprint());
  for (const v1::PeerReport& report : message.peer_reports().report())
    Compare(site, report.round(), report.fingerprint());
}

void SiteWarnings::Warn(const std::string& site, const Warning& warning) {
  // The sites' own texts cannot take the second half.
  if (all_.size() >= 2 * kMaxWarningTexts && !all_.contains(warning)) return;
  std::set<std::string>& sites = all_[warning];
  if (sites.size() < kMaxWarnedSites && sites.insert(site).second)
    new_[warning].insert(site);
}

void SiteWarnings::Compare(const std::string& site, int64_t round,
                           uint64_t fingerprint) {
  if (fingerprint == 0) return;
  if (senders_.size() >= kMaxFingerprints) senders_.erase(senders_.begin());
  const std::string& first =
      senders_.try_emplace({round, fingerprint}, site).first->second;
  if (first == site) return;
  Warn(first, IdenticalUpdates());
  Warn(site, IdenticalUpdates());
}

Warnings SiteWarnings::Take() {
  Warnings warnings;
  for (const auto& [warning, sites] : std::exchange(new_, {})) {
    std::vector<std::string> names(sites.begin(), sites.end());
    if (all_[warning].size() == kMaxWarnedSites)
      names.emplace_back("and perhaps others");
    warnings.push_back(AtSites(names, warning));
  }
  return warnings;
}

}  // namespace parley
