#include "modules/tables/survey/table_warnings.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/survey_needs.h"
#include "common/data/spelling.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "common/wire/checksum.h"
#include "common/wire/warnings.h"
#include "modules/tables/csv/person_columns.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/sources/column_types.h"
#include "modules/tables/survey/bad_values.h"
#include "modules/tables/survey/outcome_kind.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

constexpr size_t kMaxTableWarnings = 20;
constexpr size_t kMaxSignsShown = 5;
constexpr char kConfirmed[] = "confirmed";

// The sites that have each kind of times in one column.
struct SitesByClock {
  std::string column;
  std::vector<std::string> zoned, local;
};

}  // namespace

Warnings TableWarnings(const std::string& spec, const v1::RunConfig& config,
                       const std::vector<std::string>& person_columns) {
  auto form = ReadOwnDataForm(spec);
  auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  return csv == nullptr ? Warnings()
                        : TableWarnings(*csv, config, person_columns);
}

Warnings TableWarnings(CsvOptions csv, const v1::RunConfig& config,
                       const std::vector<std::string>& person_columns) {
  const CsvOptions whole = csv;
  // Only the columns that the run reads matter.
  csv.columns = ColumnsToRead(config.data());
  ReadOutcomes(config, csv);
  csv.without_target = csv.target.empty() && csv.outcome_column.empty();
  const absl::StatusOr<CsvLayout> read = FindCsvLayout(csv);
  BadValues values(csv, read.value_or(CsvLayout()), config);
  absl::StatusOr<CsvRows> rows = OpenColumns(whole, values.Columns());
  // A run may use a column that cannot be a feature, such as an ignored time.
  if (!rows.ok()) {
    auto all = OpenColumns(whole);
    if (!all.ok()) return {};  // The run itself reports that.
    rows.emplace(*std::move(all));
  }
  const std::vector<std::string>& names = rows->layout().names;
  const auto person =
      std::ranges::find_first_of(names, person_columns, {}, NameKey, NameKey);
  absl::flat_hash_set<uint64_t> persons;
  bool repeats = false;
  const auto outcome =
      config.has_choice() && config.has_describe()
          ? std::ranges::find(names, NameKey(config.data().outcome()), NameKey)
          : names.end();
  OutcomeKindFinder kind;
  while (rows->Next().value_or(false)) {
    values.Add(rows->row());
    if (outcome != names.end()) kind.Add(rows->row()[outcome - names.begin()]);
    if (person == names.end() || repeats) continue;
    const TableCell id = rows->row()[person - names.begin()];
    repeats = !id.missing() && !persons.insert(Checksum(id.field())).second;
  }
  Warnings warnings = values.Finish();
  if (outcome != names.end()) warnings.push_back(kind.Finish());
  for (const std::string& column : csv.confirmed) {
    warnings.push_back(PublicWarning(kConfirmed, column,
                                     "the values of column ", Printable(column),
                                     " are confirmed"));
  }
  for (const std::string& copy : csv.copies) {
    warnings.push_back(PublicWarning("site_left_out", "", Printable(copy),
                                     " is a copy of this site's file, and is "
                                     "left out so that no row counts twice"));
  }
  // A choice holds out such rows together, so its scores rest on fewer persons.
  if (config.has_choice() && !config.has_describe() && person == names.end() &&
      read.ok()) {
    const PersonColumn found = FindPersonColumn(csv, *read);
    repeats = found.index || found.has_copies;
  }
  if (repeats && config.local().newton().cluster().empty()) {
    warnings.push_back(PublicWarning(
        kRepeatedPersons, person == names.end() ? "" : *person,
        config.has_choice()
            ? "the table has several rows for one person, which are held out "
              "together"
            : "the table has several rows for one person, and the result takes "
              "those "
              "that it uses as independent; check the query's joins",
        config.local().has_newton() ? ", or fit with --cluster" : ""));
  }
  for (const auto& list :
       {rows->UnusedEdits(), read.value_or(rows->layout()).doubts}) {
    for (const Warning& warning : list) {
      if (warning.is_public && warnings.size() < kMaxTableWarnings)
        warnings.push_back(warning);
    }
  }
  return warnings;
}

absl::StatusOr<Warnings> SignsInWholeTable(const CsvOptions& csv) {
  const absl::StatusOr<CsvRows> header = OpenColumns(csv);
  if (!header.ok()) return Warnings();
  // With the names, it also finds the decimal separator.
  absl::StatusOr<CsvRows> rows = OpenColumns(csv, header->FeatureColumns());
  if (!rows.ok()) return Warnings();
  BadValues values(csv, rows->layout(), {});
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows->Next());
    if (!more) break;
    values.Add(rows->row());
  }
  Warnings signs = values.Finish();
  std::erase_if(signs, IsFactAboutTimes);
  return signs;
}

absl::Status CheckWholeTable(const std::string& spec) {
  auto form = ReadOwnDataForm(spec);
  auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  if (csv == nullptr) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const Warnings signs, SignsInWholeTable(*csv));
  return RefuseBadData(signs);
}

absl::Status RefuseBadData(const Warnings& warnings) {
  std::vector<std::string> confirmed;
  for (const Warning& warning : warnings) {
    if (warning.code == kConfirmed) confirmed.push_back(warning.subject);
  }
  std::vector<std::string> signs;
  for (const Warning& warning : warnings) {
    const bool is_unexplained = warning.code == kSitesDisagree &&
                                !IsConfirmed(confirmed, warning.subject);
    if (is_unexplained || warning.code == kBadData ||
        warning.code == kDifferentOutcomes) {
      signs.push_back(warning.text);
    }
  }
  if (signs.empty()) return absl::OkStatus();
  signs.resize(std::min(signs.size(), kMaxSignsShown));
  return absl::InvalidArgumentError(absl::StrJoin(signs, ". Also, "));
}

Warnings WarningsOfSites(const std::map<std::string, Warnings>& by_site) {
  std::map<Warning, std::vector<std::string>> sites;
  std::map<std::string, SitesByClock> clocks;
  for (const auto& [site, own] : by_site) {
    for (const Warning& warning : own) {
      if (!IsFactAboutTimes(warning)) {
        sites[warning].push_back(site);
        continue;
      }
      SitesByClock& clock = clocks[NameKey(warning.subject)];
      clock.column = warning.subject;
      (warning.code == kZonedTimes ? clock.zoned : clock.local).push_back(site);
    }
  }
  Warnings warnings;
  for (const auto& [key, clock] : clocks) {
    if (clock.zoned.empty() || clock.local.empty()) continue;
    warnings.push_back(
        PublicWarning(kSitesDisagree, clock.column, "column ", clock.column,
                      " has times with a time zone at ", ListNames(clock.zoned),
                      ", but without one at ", ListNames(clock.local),
                      ", which would count as UTC; export all times with their "
                      "offsets, or all without",
                      HowToConfirm(clock.column)));
  }
  for (const auto& [warning, names] : sites)
    warnings.push_back(AtSites(names, warning));
  return warnings;
}

}  // namespace parley
