#include "modules/tables/cli/check_queries.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "modules/tables/sources/duckdb_query.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {

absl::Status CheckPlannedQueries(const v1::RunConfig& config,
                                 const v1::ListSitesReply& known,
                                 const EventPrinter& events) {
  const auto& sites = config.cohort().clients().empty()
                          ? config.study().sites()
                          : config.cohort().clients();
  for (const v1::PlannedQuery& query : config.study().query()) {
    if (query.duckdb().empty()) {
      if (query.name() != config.data().dataset()) continue;
      return absl::InvalidArgumentError(kSqliteIsGone);
    }
    const SqlText text(query.duckdb());
    std::set<std::string> checked;  // Most sites offer the same.
    for (const v1::SiteStatus& site : known.site()) {
      if (site.datasets().empty() ||
          std::ranges::count(sites, site.name()) == 0)
        continue;
      std::vector<v1::OfferedDataset> tables;
      std::string key;
      for (const v1::OfferedDataset& table : site.datasets()) {
        if (text.Reads(table.name()))
          key += tables.emplace_back(table).SerializeAsString();
      }
      if (!checked.insert(key).second) continue;
      const absl::Status status = CheckDuckDbQuery(query.duckdb(), tables);
      if (status.ok()) continue;
      const std::string what = "the query " + Printable(query.name());
      if (!absl::IsInvalidArgument(status)) {
        events.Warn(
            PrivateWarning("query", query.name(), what,
                           " is submitted unchecked: ", status.message()));
        break;
      }
      const std::string message = absl::StrCat(
          what, " would fail at site ", site.name(), ": ", status.message());
      if (query.name() == config.data().dataset())
        return absl::InvalidArgumentError(message);
      events.Warn(PrivateWarning("query", query.name(), message));
    }
  }
  return absl::OkStatus();
}

}  // namespace parley
