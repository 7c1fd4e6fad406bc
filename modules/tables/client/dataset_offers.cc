#include "modules/tables/client/dataset_offers.h"

#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/session/abandoned_ledgers.h"
#include "client/session/disclosure_rules.h"
#include "client/session/site.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/config/run_queries.h"
#include "common/data/spelling.h"
#include "common/files/file_io.h"
#include "common/setup/own_data_form.h"
#include "common/wire/checksum.h"
#include "modules/tables/client/dataset_copy.h"
#include "modules/tables/client/load_datasets.h"
#include "modules/tables/csv/header_guard.h"
#include "modules/tables/sources/column_types.h"
#include "modules/tables/sources/duckdb_query.h"
#include "modules/tables/sources/sql_text.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

constexpr int64_t kRowsForTypes = 1000;
constexpr size_t kMaxOfferedLevels = 50;

bool HasBudget(const v1::Site& site, const v1::SiteDataset& dataset) {
  return site.has_max_epsilon() || dataset.limits().has_max_epsilon();
}

// A file's labels may have been made from its values, such as names, so a level
// is shown only if enough persons have it, and no run would need an approval
// to learn that. With a privacy budget, no row is read.
absl::Status AddDetails(const v1::Site& site, v1::SiteDataset& dataset) {
  PARLEY_ASSIGN_OR_RETURN(auto kind, ReadOwnDataForm(SpecOf(dataset)));
  auto* const csv = std::get_if<CsvOptions>(&kind);
  if (csv == nullptr) return absl::OkStatus();
  // A name and a type take ten bytes or more, so these would not fit an offer.
  if (std::cmp_greater(dataset.columns_size(), kMaxOfferedBytes / 10))
    return absl::OutOfRangeError("it has too many columns");
  const DisclosureRules rules = RulesFor(site, {});
  const bool has_budget = HasBudget(site, dataset);
  const bool shows_levels = !site.has_approval() && !site.has_secure_sum() &&
                            AllowsSubmitter(site, "").ok();
  csv->ignore.clear();
  PARLEY_ASSIGN_OR_RETURN(
      CsvRows rows,
      OpenColumns(*csv, {dataset.columns().begin(), dataset.columns().end()}));
  const std::vector<size_t>& places = rows.layout().features;
  std::vector<SqlColumn> typers = SqlColumnsOf(rows.layout());
  std::optional<size_t> unit;
  // The persons by column and level, up to rules.min_persons.
  std::map<size_t, std::map<std::string, std::set<std::string>>> persons;
  for (size_t i = 0; i < places.size(); ++i) {
    const ColumnInfo column = typers[i].info();
    if (NameKey(column.name) == NameKey(rules.unit_column)) unit = places[i];
    if (!shows_levels || column.levels.size() > kMaxOfferedLevels) continue;
    for (const std::string& level : column.levels) persons[i][level] = {};
  }
  for (int64_t row = 0;
       !has_budget && (row < kRowsForTypes || !persons.empty()); ++row) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    const TableRow cells = rows.row();
    for (size_t i = 0; i < places.size() && row < kRowsForTypes; ++i)
      typers[i].Add(cells[places[i]]);
    for (auto& [i, levels] : persons) {
      if (cells.missing(places[i])) continue;
      const auto level = levels.find(std::string(cells[places[i]].text()));
      if (level != levels.end() &&
          std::ssize(level->second) < rules.min_persons)
        level->second.insert(unit ? std::string(cells.field(*unit))
                                  : absl::StrCat(row));
    }
  }
  for (size_t i = 0; i < places.size(); ++i) {
    const ColumnInfo column = typers[i].info();
    v1::ColumnDetails& details = *dataset.mutable_resolved()->add_details();
    details.set_type(NameOfColumnType(column.type));
    // The exact type of letters would reveal whether anybody has t, or m.
    const std::string declared = DeclaredTypeOf(*csv, column.name);
    details.set_sql_type(
        absl::StrCat(declared.empty() && typers[i].has_only_letters()
                         ? "letter"
                         : typers[i].DuckDbType(declared).value_or(""),
                     unit == places[i] ? kUnitTypeSuffix : ""));
    details.set_label(Printable(column.label));
    for (const std::string& level : column.levels) {
      if (std::ssize(persons[i][level]) >= rules.min_persons)
        details.add_levels(Printable(level));
    }
  }
  return absl::OkStatus();
}

// Returns a text that changes with the definitions and the files that they
// name.
std::string VersionOfQueries(const std::string& site_file,
                             const RunData& data) {
  // Offers that Parley 0.5 has cached may contain a row.
  std::string version = "3";
  const auto add_file = [&version](const std::filesystem::path& path) {
    std::error_code ignored;
    if (std::filesystem::is_regular_file(path, ignored))
      absl::StrAppend(&version, " ",
                      std::filesystem::last_write_time(path, ignored)
                          .time_since_epoch()
                          .count());
  };
  add_file(site_file);
  for (const v1::SiteDataset& dataset : data.site.dataset()) {
    absl::StrAppend(&version, DefinitionOf(dataset),
                    absl::StrJoin(dataset.columns(), ","));
    absl::StrAppend(&version, dataset.resolved().SerializeAsString());
    for (const std::string& word : dataset.command())
      add_file(std::filesystem::path(dataset.resolved().folder()) / word);
  }
  return absl::StrCat(absl::Hex(Checksum(version), absl::kZeroPad16));
}

// Returns the data set of `data` with its columns and details.
absl::StatusOr<v1::SiteDataset> ReadOffer(const std::string& site_file,
                                          const RunData& data,
                                          const DatasetInspector& inspect) {
  v1::SiteDataset dataset = data.site.dataset(0);
  const std::string cache = OfferCachePath(data.site, dataset.name());
  const std::string version = VersionOfQueries(site_file, data);
  std::optional<DatasetCopy> copy;
  if (IsQuery(dataset)) {
    const std::string saved = ReadWhole(cache).value_or("");
    if (v1::SiteDataset known;
        !inspect && saved.starts_with(version) &&
        known.ParseFromString(saved.substr(version.size())))
      return known;
    PARLEY_RETURN_IF_ERROR(copy.emplace(data).Make());
  }
  PARLEY_RETURN_IF_ERROR(OpenDataset(
      data.site, dataset, /*needs_persons=*/!SqlOf(dataset).empty()));
  // In a private run, no exact figure may decide what the coordinator sees.
  if (HasBudget(data.site, dataset) && !dataset.hidden())
    PARLEY_RETURN_IF_ERROR(CheckWholeTable(SpecOf(dataset)));
  if (const absl::Status added = AddDetails(data.site, dataset); !added.ok())
    LogWarning("data set \"", dataset.name(),
               "\" is offered without its types: ", added.message());
  if (inspect) inspect(dataset);
  dataset.clear_command();
  if (copy)
    PARLEY_RETURN_IF_ERROR(
        ReplaceFile(cache, version + dataset.SerializeAsString()));
  return dataset;
}

absl::Status OpenSiteDataset(const std::string& site_file, v1::Site& site,
                             int index, const DatasetInspector& inspect) {
  v1::SiteDataset& dataset = *site.mutable_dataset(index);
  if (IsQuery(dataset) && site.copies().empty()) {
    return absl::InvalidArgumentError(
        "its output needs a private folder that outlasts a restart: use "
        "--state DIR");
  }
  if (!dataset.sql().empty()) {
    LogWarning("runs cannot read the data set \"", dataset.name(),
               "\": ", kSqliteIsGone);
  }
  // The queries that read it show whether it works.
  if (dataset.hidden() && !inspect) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(
      const RunData data,
      DataOfDataset(site, index, CopyFolder(site, getpid())));
  const auto opened = ReadOffer(site_file, data, inspect);
  if (!inspect && IsDoubtfulHeader(opened.status())) {
    LogWarning(
        "data set \"", dataset.name(),
        "\" is offered without its header, and runs cannot read it yet: ",
        opened.status().message());
    return CheckNotRenamed(site_file, site, dataset);
  }
  PARLEY_RETURN_IF_ERROR(opened.status());
  if (dataset.hidden()) return absl::OkStatus();
  *dataset.mutable_columns() = opened->columns();
  *dataset.mutable_resolved()->mutable_details() = opened->resolved().details();
  return CheckNotRenamed(site_file, site, dataset);
}

// A table without persons, such as a vocabulary, is only for queries to read.
absl::Status CheckSomeHavePersons(const v1::Site& site) {
  const std::string& unit = site.unit_column();
  std::vector<std::string> without;
  for (const v1::SiteDataset& dataset : site.dataset()) {
    if (!unit.empty() && !dataset.hidden() && !dataset.columns().empty() &&
        std::ranges::count(dataset.columns(), NameKey(unit), NameKey) == 0)
      without.push_back(dataset.name());
  }
  for (const std::string& name : without) {
    const std::string text =
        absl::StrCat("data set \"", name, "\": the unit_column \"",
                     Printable(unit), "\" is not among its columns");
    if (std::ssize(without) == site.dataset_size())
      return absl::InvalidArgumentError(text);
    LogWarning(text, ", so only SQL can read it");
  }
  return absl::OkStatus();
}

// A site that approves plans may be asked to run their queries.
absl::Status CheckDuckDbIsInstalled(const v1::Site& site) {
  bool needed = false, wanted = false;
  for (const v1::SiteDataset& dataset : site.dataset()) {
    needed |= !dataset.duckdb().empty();
    wanted |= site.has_approval() || dataset.limits().has_approval();
  }
  absl::Status works =
      needed || wanted ? CheckDuckDbQuery("SELECT 1", {}) : absl::OkStatus();
  if (works.ok()) return works;
  if (needed)
    return absl::InvalidArgumentError(
        absl::StrCat("cannot run a query: ", works.message()));
  LogWarning("this site cannot run the query of a study's plan: ",
             works.message());
  return absl::OkStatus();
}

// Drops the longest details until the offers fit: labels first, and then types.
void ShortenOffers(v1::Site& site) {
  const auto size = [](const v1::SiteDataset& dataset) {
    return dataset.resolved().details().empty()
               ? 0
               : dataset.resolved().ByteSizeLong();
  };
  while (!CheckOfferedDatasets(OffersOf(site)).ok()) {
    v1::SiteDataset& dataset =
        *std::ranges::max_element(*site.mutable_dataset(), {}, size);
    const size_t before = size(dataset);
    if (before == 0) return;
    auto& details = *dataset.mutable_resolved()->mutable_details();
    for (v1::ColumnDetails& column : details) {
      column.clear_label();
      column.clear_levels();
    }
    if (size(dataset) == before) details.Clear();
    LogWarning("data set \"", dataset.name(), "\" is offered without its ",
               details.empty() ? "types" : "labels",
               ", because all offers together may have ", kMaxOfferedBytes,
               " bytes");
  }
}

}  // namespace

absl::Status OpenDatasets(const std::string& site_file, v1::Site& site,
                          const DatasetInspector& inspect) {
  PARLEY_RETURN_IF_ERROR(CheckDuckDbIsInstalled(site));
  for (int i = 0; i < site.dataset_size(); ++i) {
    const absl::Status status = OpenSiteDataset(site_file, site, i, inspect);
    if (status.ok()) continue;
    return absl::InvalidArgumentError(absl::StrCat(site_file, ": data set \"",
                                                   site.dataset(i).name(),
                                                   "\": ", status.message()));
  }
  if (const absl::Status status = CheckSomeHavePersons(site); !status.ok())
    return absl::InvalidArgumentError(
        absl::StrCat(site_file, ": ", status.message()));
  ShortenOffers(site);
  const absl::Status size = CheckOfferedDatasets(OffersOf(site));
  if (size.ok()) return size;
  return absl::InvalidArgumentError(
      absl::StrCat(site_file, ": ", size.message(), "; offer fewer columns"));
}

}  // namespace parley
