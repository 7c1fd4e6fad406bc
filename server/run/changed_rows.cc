#include "server/run/changed_rows.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/config/workload.h"
#include "common/report/gossip_watch.h"
#include "common/report/metrics_log.h"
#include "common/wire/warnings.h"
#include "server/store/journal.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

// Calls `take` for each round, with a number of sites and their total of rows.
absl::Status ForEachRowCount(const v1::RunConfig& config,
                             const std::string& folder,
                             absl::FunctionRef<void(int64_t, double)> take) {
  if (config.has_gossip()) {
    return ForEachRound(absl::StrCat(folder, "/", kMetricsFile),
                        [&](const RoundReport& round) {
                          const auto rows = round.metrics.find(kPeerRows);
                          if (rows != round.metrics.end())
                            take(std::ssize(round.counted), rows->second);
                        });
  }
  std::map<std::string, double> latest;  // A round may have only some sites.
  double total = 0;
  const auto read = [&](absl::string_view bytes) {
    v1::JournalRecord record;
    if (KindOf(bytes) != v1::JournalRecord::kRoundCommitted ||
        !record.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
      return;
    const v1::RoundCommitted& round = record.round_committed();
    const auto trains = [](const v1::TaskOutcome& task) {
      return task.counted() && task.kind() == v1::TRAIN;
    };
    // A secure sum has only the total.
    if (const auto sum = std::ranges::find_if(round.totals(), trains);
        sum != round.totals().end()) {
      return take(std::ranges::count_if(round.outcomes(), trains),
                  sum->weight());
    }
    for (const v1::TaskOutcome& task : round.outcomes()) {
      if (trains(task))
        total +=
            task.weight() - std::exchange(latest[task.client()], task.weight());
    }
    take(std::ssize(latest), total);
  };
  return ScanJournal(absl::StrCat(folder, "/", kJournalFile), read).status();
}

}  // namespace

absl::Status WarnOfChangedRows(const v1::RunConfig& config,
                               const std::string& folder, ReportRun& run) {
  if (!run.provenance || !run.provenance->has_flow() ||
      run.provenance->sites().empty() || config.privacy().has_dp() ||
      config.model().has_custom() ||
      WorkloadOf(config).answers != Workload::Answers::kUpdates)
    return absl::OkStatus();
  v1::Provenance& provenance = *run.provenance;
  const auto surveyed = static_cast<double>(provenance.flow().used());
  double trained = surveyed;
  absl::Status read =
      ForEachRowCount(config, folder, [&](int64_t sites, double rows) {
        if (sites == provenance.sites_size() && rows != surveyed)
          trained = rows;
      });
  if (!read.ok() && !absl::IsNotFound(read)) return read;
  const Warning warning = PublicWarning(
      "rows_changed", "",
      absl::StrFormat(
          "some or all rounds were trained on %.0f rows, but the row counts "
          "and the preparation are from the %.0f rows that the sites had at "
          "the start",
          trained, surveyed));
  if (trained != surveyed && std::ranges::count(run.warnings, warning) == 0) {
    AddPublicWarnings({warning}, provenance.mutable_warnings());
    run.warnings.push_back(warning);
  }
  return absl::OkStatus();
}

}  // namespace parley
