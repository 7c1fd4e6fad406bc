#include "client/session/row_guard.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/setup/own_data_form.h"

namespace parley {
namespace {

// Above this, a run could have so little noise that its answers are exact.
constexpr double kMaxUncheckedEpsilon = 10;
constexpr size_t kMaxNamedRuns = 3;

bool HasBudget(const v1::Site& site) {
  return site.has_max_epsilon() ||
         std::ranges::any_of(site.dataset(), HasBudget,
                             &v1::SiteDataset::limits);
}

absl::Status RefusedRows(absl::string_view why) {
  return Marked(absl::FailedPreconditionError(why), kOverLimitMark);
}

// Returns the entry of the same run with the same rows, or the end.
auto FindOwnSet(const v1::RowHistory& history, const v1::RowSet& rows) {
  return std::ranges::find_if(history.sets(), [&](const v1::RowSet& set) {
    return set.run() == rows.run() && RowsApart(set, rows) == 0;
  });
}

// Later runs do not count, so the result is the same when a run is resumed.
Holds SmallDifferences(const v1::RowHistory& history, const RowCensus& census,
                       int64_t min_rows) {
  Holds found;
  const auto note = [&](int64_t rows, absl::string_view other) {
    if (rows == 0 || rows >= min_rows) return;
    std::string text = absl::StrCat("Its rows differ from ", other, " by ",
                                    rows, rows == 1 ? " row." : " rows.");
    if (std::ranges::count(found, text) == 0) found.push_back(std::move(text));
  };
  for (auto set = FindOwnSet(history, census.rows);
       set != history.sets().begin() && found.size() < kMaxNamedRuns;) {
    --set;
    note(RowsApart(*set, census.rows),
         absl::StrCat("those of run ", set->run(),
                      set->dataset().empty() ? "" : " on ", set->dataset()));
  }
  note(census.offered - census.used, "the whole data set");
  return found;
}

void LogDifferences(const v1::RowSet& rows, const Holds& differences) {
  for (const std::string& difference : differences) {
    LogWarning("run ", rows.run(), " could single people out. ", difference);
  }
}

}  // namespace

bool ChecksRows(const RunData& data, const v1::RunConfig& config) {
  const v1::Data& asked = config.data();
  if (asked.dataset().empty() && asked.outcome().empty() &&
      asked.where().empty() && asked.derive().empty() &&
      asked.formula().empty() && config.local().newton().weights().empty() &&
      config.describe().by().empty()) {
    return false;
  }
  // A refusal would reveal what the noise hides. Gossip peers add no noise.
  if (config.privacy().has_dp() && !config.has_gossip() &&
      (config.privacy().dp().epsilon() <= kMaxUncheckedEpsilon ||
       HasBudget(data.site))) {
    return false;
  }
  const auto form = ReadOwnDataForm(data.spec);
  return form.ok() && std::holds_alternative<CsvOptions>(*form);
}

RowGuard::RowGuard(std::shared_ptr<RowHistory> history)
    : history_(history ? std::move(history) : std::make_shared<RowHistory>()) {}

absl::Status RowGuard::CheckCensus(const RunData& data,
                                   const v1::RunConfig& config,
                                   RowReader reader) {
  const int64_t min_rows = MinRowsOf(data.site);
  PARLEY_ASSIGN_OR_RETURN(
      const bool is_new,
      UpdateCensus(data.spec, config, reader, min_rows, census_));
  if (is_new) {
    census_.rows.set_run(Printable(config.name()));
    census_.rows.set_dataset(config.data().dataset());
    admitted_.reset();
  }
  const int64_t required =
      std::max({min_rows, config.data().prepare().min_rows(),
                config.describe().min_rows()});
  if (census_.used < required) {
    return RefusedRows(absl::StrCat(
        "the run selects fewer than ", required, " rows at this site (",
        required == min_rows ? "the site's" : "the run's",
        " min_rows), without incomplete rows and those of weight 0; widen the "
        "filter, or leave the site out"));
  }
  if (census_.rare_column.empty()) {
    if (!census_.has_rare_label) return absl::OkStatus();
    return RefusedRows(absl::StrCat(
        "the model takes the values of the outcome ",
        Printable(config.data().outcome()),
        " for classes, but some occur in fewer than ", min_rows,
        " rows at this site (the site's min_rows); derive an outcome with "
        "larger classes, or use a regression model"));
  }
  return RefusedRows(absl::StrCat(
      "the derived column ", Printable(census_.rare_column),
      " sets fewer than ", min_rows,
      " rows at this site apart from all others (the site's min_rows); choose "
      "larger groups, or leave the site out"));
}

Holds RowGuard::Preview(const RunData& data, const v1::RunConfig& config,
                        RowReader reader) {
  if (!ChecksRows(data, config) || !CheckCensus(data, config, reader).ok()) {
    return {};
  }
  const absl::StatusOr<v1::RowHistory> history = history_->Read();
  if (!history.ok()) return {};
  Holds holds = SmallDifferences(*history, census_, MinRowsOf(data.site));
  LogDifferences(census_.rows, holds);
  return holds;
}

absl::StatusOr<Holds> RowGuard::Admit(const RunData& data,
                                      const v1::RunConfig& config,
                                      RowReader reader,
                                      const std::string& submitted_by) {
  if (!ChecksRows(data, config)) return Holds();
  // A run that the site refuses anyway must learn nothing about its rows.
  PARLEY_RETURN_IF_ERROR(AllowsSettings(data.site, config));
  PARLEY_RETURN_IF_ERROR(CheckCensus(data, config, reader));
  if (admitted_) return *admitted_;

  const v1::Site::SimilarRows policy = data.site.similar_rows();
  const v1::RowSet& rows = census_.rows;
  Holds differences;
  bool refused = false;
  const absl::Status recorded = history_->Update([&](v1::RowHistory& history) {
    differences = SmallDifferences(history, census_, MinRowsOf(data.site));
    refused = policy == v1::Site::REFUSE && !differences.empty();
    if (!refused) {
      if (FindOwnSet(history, rows) != history.sets().end()) return;
      *history.add_sets() = rows;
    }
    if (differences.empty()) return;
    LogDifferences(rows, differences);
    v1::SimilarRun& similar = *history.add_similar();
    similar.set_time(absl::ToUnixSeconds(absl::Now()));
    similar.set_run(rows.run());
    similar.set_dataset(rows.dataset());
    similar.set_submitted_by(Printable(submitted_by));
    similar.mutable_differences()->Add(differences.begin(), differences.end());
    similar.set_refused(refused);
  });
  if (!recorded.ok()) {
    LogWarning("cannot record the rows of run ", rows.run(), ": ",
               recorded.message());
    if (policy != v1::Site::RECORD) {
      return RefusedRows(
          "this site cannot compare the run's rows with those of earlier runs "
          "(similar_rows in its --site file); its log has the reason");
    }
  }
  if (refused) {
    return RefusedRows(absl::StrCat(
        "the run's rows differ from those of an earlier run, or from the whole "
        "data set, by fewer than ",
        MinRowsOf(data.site), " rows (similar_rows in its --site file)"));
  }
  admitted_ = policy == v1::Site::HOLD ? differences : Holds();
  return *admitted_;
}

}  // namespace parley
