#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "absl/time/time.h"
#include "common/base/flags.h"
#include "common/base/printable.h"
#include "common/base/visible_text.h"
#include "common/report/run_status.h"
#include "tools/cli/command.h"
#include "tools/cli/queue/dataset_differences.h"
#include "tools/shared/admin_target.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

// Rounds down to a whole unit: "45 s", "12 min", "3 h", "20 days".
std::string RoughDuration(int64_t seconds) {
  constexpr int64_t kMinute = 60, kHour = 60 * kMinute, kDay = 24 * kHour;
  if (seconds < 2 * kMinute) return absl::StrCat(seconds, " s");
  if (seconds < 2 * kHour) return absl::StrCat(seconds / kMinute, " min");
  if (seconds < 2 * kDay) return absl::StrCat(seconds / kHour, " h");
  return absl::StrCat(seconds / kDay, " days");
}

std::string TimeAgo(int64_t time, int64_t now) {
  return RoughDuration(std::max<int64_t>(now - time, 0)) + " ago";
}

std::string ExpiryCell(const v1::SiteStatus& site, int64_t now) {
  const int64_t end = site.certificate_end();
  if (end == 0) return "";
  if (end <= now) return "expired " + TimeAgo(end, now);
  if (site.certificate_expiring()) {
    return "expires in " + RoughDuration(end - now);
  }
  return absl::FormatTime("until %Y-%m-%d", absl::FromUnixSeconds(end),
                          absl::UTCTimeZone());
}

// Returns the site's detail and last error, without saying anything twice.
std::string ProblemCell(const v1::SiteStatus& site, int64_t now) {
  if (site.last_error().empty()) return site.detail();
  const std::string error = absl::StrCat(TimeAgo(site.last_error_time(), now),
                                         ": ", site.last_error());
  if (absl::EndsWith(error, site.detail())) return error;
  return absl::StrCat(site.detail(), "; last error ", error);
}

void PrintSites(const v1::ListSitesReply& reply) {
  const int64_t now = reply.now();
  std::vector<std::vector<std::string>> rows = {
      {"SITE", "STATE", "LAST CONTACT", "VERSION", "CERTIFICATE", "TASK",
       "DETAIL OR LAST ERROR"}};
  for (const v1::SiteStatus& site : reply.site()) {
    rows.push_back(
        {Printable(site.name(), 64), site.state(),
         site.connected() ? "now" : TimeAgo(site.last_contact(), now),
         Printable(absl::StripPrefix(site.software(), "parley-client "), 30),
         ExpiryCell(site, now), site.task(), ProblemCell(site, now)});
    for (std::string& cell : rows.back()) {
      cell = cell.empty() ? "-" : VisibleText(cell);
    }
  }
  absl::PrintF("%s", FormatTable(rows));
}

// Prints a row for each data set and each list of columns that sites offer.
void PrintDatasets(const v1::ListSitesReply& reply) {
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> sites;
  for (const v1::SiteStatus& site : reply.site()) {
    for (const v1::OfferedDataset& dataset : site.datasets()) {
      sites[{dataset.name(), absl::StrJoin(dataset.columns(), ", ")}].push_back(
          site.name() + (site.connected() ? "" : " (" + site.state() + ")"));
    }
  }
  if (sites.empty()) return;
  std::vector<std::vector<std::string>> rows = {
      {"DATA SET", "SITES", "COLUMNS"}};
  for (const auto& [offer, names] : sites) {
    rows.push_back({VisibleText(offer.first),
                    Printable(absl::StrJoin(names, ", "), 100),
                    offer.second.empty() ? "-" : VisibleText(offer.second)});
  }
  absl::PrintF("\n%s", FormatTable(rows));
  const std::string differences = FormatDatasetDifferences(reply);
  if (!differences.empty()) absl::PrintF("\n%s", differences);
}

void PrintApps(const v1::ListSitesReply& reply) {
  std::map<std::string, std::vector<std::string>> sites;
  for (const v1::SiteStatus& site : reply.site()) {
    for (const std::string& app : site.apps())
      sites[app].push_back(site.name());
  }
  std::vector<std::vector<std::string>> rows = {{"APP", "SITES"}};
  for (const auto& [app, names] : sites)
    rows.push_back(
        {VisibleText(app), Printable(absl::StrJoin(names, ", "), 100)});
  if (!sites.empty()) absl::PrintF("\n%s", FormatTable(rows));
}

int ForgetSites(CoordinatorConnection& coordinator,
                const std::vector<std::string>& names) {
  int code = kExitOk;
  for (const std::string& name : names) {
    const absl::Status status =
        coordinator.Call(&AdminClient::ForgetSite, name);
    if (status.ok()) {
      absl::PrintF("forgot site %s\n", VisibleText(name));
    } else {
      code = Complain(status);
    }
  }
  return code;
}

}  // namespace

int SitesCommand(int argc, const char* const* argv) {
  Security security;
  std::vector<std::string> forget;
  std::string dataset;
  bool json = false;
  Flags flags(
      {"parley sites", "FOLDER|HOST:PORT",
       "Lists the sites that a running coordinator knows, whether or not a\n"
       "run is active, and the data sets that they offer. Sites with problems\n"
       "come first. FOLDER is the coordinator's --dir, on its own machine.\n",
       "A site is active (in a run), idle, waiting for approval, outside\n"
       "hours, disconnected, lost (disconnected for 15 s, or silent for a\n"
       "run's lease), stalled (its training loop makes no steps), left (it\n"
       "announced its exit) or refused.\n"
       "\n"
       "Examples:\n"
       "  $ parley sites localhost:7070\n"
       "  $ parley sites localhost:7070 --dataset cohort\n"
       "  $ parley sites --kit alice.kit --json\n"
       "  $ parley sites runs --forget robot-7\n"
       "\n"
       "Exit codes:\n"
       "  0  success, whatever the states of the sites\n"
       "  1  cannot reach the coordinator, or the request failed\n",
       0, 1});
  flags.Add("json", &json, "", "Print one line of JSON per site.");
  flags.Add("dataset", &dataset, "NAME",
            "Show this data set's columns with their types, labels and\n"
            "levels, and where the sites differ.");
  flags.Add("forget", &forget, "NAME",
            "Remove a retired site from the list and the metrics until it\n"
            "is admitted again. Requires the role operator. May be\n"
            "repeated.");
  AddSecurityFlags(flags, &security);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (json && !forget.empty()) {
    return flags.UsageError(
        absl::InvalidArgumentError("--json cannot be combined with --forget"));
  }
  if (!dataset.empty() && (json || !forget.empty())) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--dataset cannot be combined with --json or --forget"));
  }
  const auto target = TargetArgument(flags, security, "FOLDER|HOST:PORT");
  if (!target.ok()) return flags.UsageError(target.status());
  CoordinatorConnection coordinator(*target);
  if (!forget.empty()) return ForgetSites(coordinator, forget);
  const auto reply = coordinator.Call(&AdminClient::ListSites);
  if (!reply.ok()) return Complain(reply.status());
  if (json) {
    for (const v1::SiteStatus& site : reply->site()) {
      absl::PrintF("%s\n", StatusLine(site));
    }
  } else if (!dataset.empty()) {
    const auto table = FormatDatasetColumns(*reply, dataset);
    if (!table.ok()) return Complain(table.status());
    absl::PrintF("%s", *table);
  } else if (reply->site().empty()) {
    absl::PrintF("no site has connected to %s\n", target->current());
  } else {
    PrintSites(*reply);
    PrintDatasets(*reply);
    PrintApps(*reply);
  }
  return kExitOk;
}

}  // namespace parley
