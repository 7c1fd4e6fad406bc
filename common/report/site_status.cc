#include "common/report/site_status.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "common/report/run_status.h"

namespace parley {
namespace {

// `row` is null if the run's status does not list the site.
std::string TaskInRun(const v1::RunStatus& run, const v1::ClientStatus* row) {
  const bool gossips = run.phase() == "gossip";
  if (gossips && row != nullptr) return row->state();  // "round 7"
  std::vector<std::string> parts;
  if (run.state() == v1::RUNNING) {
    parts.push_back(absl::StrCat("round ", run.round()));
  }
  if (!gossips) parts.push_back(row == nullptr ? "waiting" : row->state());
  if (row != nullptr && row->has_progress()) {
    absl::StrAppend(&parts.back(), " ", static_cast<int>(100 * row->progress()),
                    " %");
  }
  return absl::StrJoin(parts, ", ");
}

// Smaller is more urgent.
int UrgencyOf(const v1::SiteStatus& site, int64_t now) {
  constexpr int64_t kRecentSeconds = 3600;
  constexpr int kAll = kSiteStates.size();
  if (site.state() != kSiteActive && site.state() != kSiteIdle) {
    return static_cast<int>(std::ranges::find(kSiteStates, site.state()) -
                            kSiteStates.begin());
  }
  if (!site.detail().empty()) return kAll;
  if (site.certificate_expiring()) return kAll + 1;
  return site.last_error_time() > now - kRecentSeconds ? kAll + 2 : kAll + 3;
}

// Returns a key that puts "site-2" before "site-10".
auto NameOrder(absl::string_view name) {
  absl::string_view stem = name;
  while (!stem.empty() && absl::ascii_isdigit(stem.back())) {
    stem.remove_suffix(1);
  }
  return std::tuple(stem, name.size(), name);
}

}  // namespace

bool IsSiteUp(const v1::SiteStatus& site) {
  return site.connected() || site.state() == kSiteAwaitingApproval ||
         site.state() == kSiteOutsideHours;
}

void AddSiteTasks(const std::vector<v1::RunStatus>& runs,
                  v1::ListSitesReply* sites) {
  for (const v1::RunStatus& run : runs) {
    if (HasEnded(run.state()) || run.state() == v1::QUEUED) continue;
    absl::flat_hash_map<absl::string_view, const v1::ClientStatus*> rows;
    for (const v1::ClientStatus& row : run.client()) {
      // A site that is still in the run has stepped out, or has returned.
      if (row.state() != "lost") rows[row.name()] = &row;
    }
    for (v1::SiteStatus& site : *sites->mutable_site()) {
      if (std::ranges::find(site.runs(), run.run()) == site.runs().end()) {
        continue;
      }
      const v1::ClientStatus* const row = rows[site.name()];
      if (row == nullptr && site.state() != kSiteActive) continue;
      if (row != nullptr && row->state() == kSiteStalled && site.connected()) {
        site.set_state(kSiteStalled);
        site.set_detail(row->reason());
      }
      absl::StrAppend(site.mutable_task(), site.task().empty() ? "" : "; ",
                      run.run(), ": ", TaskInRun(run, row));
    }
  }
}

void SortSites(v1::ListSitesReply* sites) {
  const auto key = [now = sites->now()](const v1::SiteStatus* site) {
    return std::pair(UrgencyOf(*site, now), NameOrder(site->name()));
  };
  std::sort(sites->mutable_site()->pointer_begin(),
            sites->mutable_site()->pointer_end(),
            [&](const v1::SiteStatus* a, const v1::SiteStatus* b) {
              return key(a) < key(b);
            });
}

}  // namespace parley
