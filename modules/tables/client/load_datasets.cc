#include "modules/tables/client/load_datasets.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/data_root.h"
#include "common/base/nearest.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/data/source.h"
#include "common/data/spelling.h"
#include "common/features/rules/offered_datasets.h"
#include "common/files/file_io.h"
#include "common/setup/own_data_form.h"
#include "modules/tables/client/datasets.h"
#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {
namespace {

// Returns whether the name can be written in a use= option; see SpecOf.
bool CanOfferColumn(const std::string& name) {
  return !name.empty() && absl::StripAsciiWhitespace(name) == name &&
         name.find('=', name.find(',')) == name.npos && ToUtf8(name) == name;
}

// Returns the data set's `data`, or its default.
std::string CheckDatasetSource(const v1::SiteDataset& dataset,
                               const std::string& path,
                               Complaints& complaints) {
  if (dataset.has_resolved())
    complaints.Conflict(path + "resolved", "cannot be set in a file");
  const int queries = !dataset.command().empty() + !dataset.sql().empty() +
                      !dataset.sql_file().empty() + !dataset.duckdb().empty() +
                      !dataset.duckdb_file().empty();
  if (queries == 0) return dataset.data();
  if (queries > 1) {
    complaints.Conflict(path + (!dataset.sql().empty()        ? "sql"
                                : !dataset.sql_file().empty() ? "sql_file"
                                : dataset.duckdb().empty()    ? "duckdb_file"
                                                              : "duckdb"),
                        "is one too many: set only one of command, duckdb, "
                        "duckdb_file, sql and sql_file");
  }
  if (!dataset.command().empty())
    complaints.NotEmpty(path + "command[0]", dataset.command(0));
  std::string data = dataset.data().empty() ? kOutputSpec : dataset.data();
  if (data.substr(0, data.find(',')) != kOutputSpec) {
    complaints.Conflict(
        path + "data",
        "must be omitted beside a command or SQL, or be \"csv:-,OPTIONS\"");
  }
  return data;
}

void CheckDatasetColumns(const v1::SiteDataset& dataset,
                         const std::string& path, Complaints& complaints) {
  const auto kind =
      ReadOwnDataForm(CheckDatasetSource(dataset, path, complaints));
  if (!kind.ok()) {
    return complaints.Value(
        path + "data", absl::StrCat("is invalid: ", kind.status().message()));
  }
  if (!std::holds_alternative<CsvOptions>(*kind) &&
      !dataset.columns().empty()) {
    complaints.Conflict(path + "columns[0]", "requires csv data");
  } else if (absl::StrContains(absl::StrReplaceAll(dataset.data(), {{" ", ""}}),
                               ",use=")) {
    complaints.Value(path + "data", "has use=: list those in columns instead");
  }
  std::set<std::string> keys;
  for (int i = 0; i < dataset.columns_size(); ++i) {
    const std::string& name = dataset.columns(i);
    if (CanOfferColumn(name) && keys.insert(NameKey(name)).second) continue;
    complaints.Value(
        absl::StrCat(path, "columns[", i, "]"),
        absl::StrCat("is \"", Printable(name), "\": ",
                     CanOfferColumn(name)
                         ? "is listed twice"
                         : "must not be empty, begin or end with a space, or "
                           "have = after a comma"));
  }
}

void CheckDatasetLimits(const v1::Site& site, const v1::Site& own,
                        const std::string& path, Complaints& complaints) {
  const std::pair<const char*, bool> of_site[] = {
      {"max_megabits_per_second", own.has_max_megabits_per_second()},
      {"hours[0]", !own.hours().empty()},
      {"time_zone", !own.time_zone().empty()},
      {"copies", !own.copies().empty()},
      {"gossip", own.has_gossip()},
      {"notify[0]", !own.notify().empty()},
      {"approval.folder", !own.approval().folder().empty()},
      {"app[0]", !own.app().empty()},
      {"dataset[0]", !own.dataset().empty()}};
  for (const auto& [field, given] : of_site) {
    if (!given) continue;
    complaints.Conflict(path + field,
                        "cannot be set for a single data set; move it to the "
                        "top level of the file");
  }
  const auto check_subset = [&](const char* field, const auto& part,
                                const auto& whole, auto key) {
    for (int i = 0; i < part.size() && !whole.empty(); ++i) {
      if (std::ranges::count(whole, key(part[i]), key) > 0) continue;
      complaints.Conflict(absl::StrCat(path, field, "[", i, "]"),
                          absl::StrCat("is not in the site's ", field,
                                       ", which a data set can only narrow"));
    }
  };
  check_subset("models", own.models(), site.models(), std::identity());
  check_subset(
      "secure_sum.sites", own.secure_sum().sites(), site.secure_sum().sites(),
      [](const v1::PinnedSite& pin) { return pin.name() + " " + pin.key(); });
}

template <typename Names>
std::set<std::string> NameKeysOf(const Names& names) {
  std::set<std::string> keys;
  for (const std::string& name : names) keys.insert(NameKey(name));
  return keys;
}

bool HidesPsqlErrors(const v1::SiteDataset& dataset) {
  bool is_psql = false, reads_file = false;
  for (const std::string& word : dataset.command()) {
    if (absl::StrContains(word, "ON_ERROR_STOP")) return false;
    reads_file |=
        is_psql && (word.starts_with("-f") || word.starts_with("--file"));
    is_psql |= word == "psql" || word.ends_with("/psql");
  }
  return reads_file;
}

absl::Status OpenCsvDataset(const v1::Site& site, CsvOptions csv,
                            bool needs_persons, v1::SiteDataset& dataset) {
  csv.without_target = csv.target.empty();
  csv.decimal_comma = false;  // Only the header matters, and not the values.
  PARLEY_ASSIGN_OR_RETURN(const CsvLayout layout, FindCsvLayout(csv));
  std::vector<std::string> header = layout.names;
  std::erase(header, "");
  if (dataset.columns().empty()) {
    const std::set<std::string> ignored = NameKeysOf(csv.ignore);
    for (const std::string& name : header) {
      if (!ignored.contains(NameKey(name)) || name == site.unit_column() ||
          name == dataset.limits().unit_column()) {
        dataset.add_columns(name);
      }
    }
  }
  const std::set<std::string> present = NameKeysOf(header);
  for (const std::string& name : dataset.columns()) {
    if (!CanOfferColumn(name)) {
      return absl::InvalidArgumentError(absl::StrCat(
          "the column name \"", Printable(name),
          "\" cannot be offered; rename it, or list the others in columns"));
    }
    if (present.contains(NameKey(name))) continue;
    return absl::InvalidArgumentError(
        Printable(NoSuch(csv.path, "column", name, header), 2000));
  }
  const std::pair<const char*, std::string> needed[] = {
      {"target", layout.target ? layout.names[*layout.target] : ""},
      {"unit_column",
       needs_persons || present.contains(NameKey(site.unit_column()))
           ? site.unit_column()
           : ""},
      {"unit_column", dataset.limits().unit_column()}};
  const std::set<std::string> offered = NameKeysOf(dataset.columns());
  for (const auto& [role, name] : needed) {
    if (name.empty() || dataset.hidden() || offered.contains(NameKey(name)))
      continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "the ", role, " \"", Printable(name), "\" is not among its columns"));
  }
  return absl::OkStatus();
}

}  // namespace

void CheckSiteDatasets(const v1::Site& site, Complaints& complaints) {
  if (site.dataset_size() > kMaxDatasets) {
    return complaints.Value(
        absl::StrCat("dataset[", kMaxDatasets, "]"),
        absl::StrCat("is one too many: a site may offer at most ", kMaxDatasets,
                     " data sets"));
  }
  std::set<std::string> names;
  for (int i = 0; i < site.dataset_size(); ++i) {
    const v1::SiteDataset& dataset = site.dataset(i);
    const std::string path = absl::StrCat("dataset[", i, "].");
    CheckDatasetName(path + "name", dataset.name(), complaints);
    if (!names.insert(dataset.name()).second) {
      complaints.Value(path + "name",
                       absl::StrCat("is \"", Printable(dataset.name()),
                                    "\": an earlier data set has this name"));
    }
    CheckDatasetColumns(dataset, path, complaints);
    CheckDatasetLimits(site, dataset.limits(), path + "limits.", complaints);
  }
}

std::string SpecInFolder(const std::string& spec, const std::string& folder) {
  const size_t start = spec.find(':') + 1;
  // The paths come first, and only some forms have several.
  const int more = static_cast<int>(
      PathsOf(DataSource{.kind = *ReadOwnDataForm(spec)}).size() - 1);
  std::vector<std::string> parts =
      absl::StrSplit(spec.substr(start), absl::MaxSplits(',', more));
  for (std::string& part : parts) {
    absl::StripAsciiWhitespace(&part);
    if (absl::StartsWith(part, "~/")) continue;
    part = (std::filesystem::path(folder) / part).string();
  }
  return spec.substr(0, start) + absl::StrJoin(parts, ",");
}

absl::Status OpenDataset(const v1::Site& site, v1::SiteDataset& dataset,
                         bool needs_persons) {
  PARLEY_ASSIGN_OR_RETURN(const auto kind, ReadOwnDataForm(dataset.data()));
  for (const std::string& path : PathsOf(DataSource{.kind = kind})) {
    PARLEY_RETURN_IF_ERROR(DataPath::Find(path).status());
    if (access(path.c_str(), R_OK) != 0) return FileError("read", path);
  }
  const auto* const csv = std::get_if<CsvOptions>(&kind);
  return csv == nullptr ? absl::OkStatus()
                        : OpenCsvDataset(site, *csv, needs_persons, dataset);
}

absl::Status ResolveSource(const std::string& folder,
                           v1::SiteDataset& dataset) {
  if (const std::string file = dataset.sql_file() + dataset.duckdb_file();
      !file.empty()) {
    std::string& sql = SqlFieldOf(dataset, dataset.sql_file().empty());
    PARLEY_ASSIGN_OR_RETURN(sql,
                            ReadSqlFile(std::filesystem::path(folder) / file));
  }
  if (HidesPsqlErrors(dataset)) {
    return absl::InvalidArgumentError(
        "psql -f reports success after an error, so the table could be "
        "incomplete; add \"-v\", \"ON_ERROR_STOP=1\" to the command");
  }
  if (!dataset.command().empty())
    dataset.mutable_resolved()->set_folder(folder);
  if (dataset.data().empty()) dataset.set_data(kOutputSpec);
  if (!IsQuery(dataset)) dataset.set_data(SpecInFolder(dataset.data(), folder));
  return absl::OkStatus();
}

std::string SeparateBudgetsWarning(const v1::Site& site, bool has_other_data) {
  std::map<std::string, double> budgets;  // Data sets may share a ledger.
  bool unlimited = has_other_data;
  for (const v1::SiteDataset& dataset : site.dataset()) {
    if (dataset.hidden()) continue;
    const v1::Site& limits = dataset.limits();
    if (limits.has_max_epsilon()) {
      budgets[limits.ledger()] = limits.max_epsilon();
    } else {
      unlimited = true;
    }
  }
  if (site.has_max_epsilon() || budgets.size() < (unlimited ? 1U : 2U)) {
    return "";
  }
  double sum = 0;
  for (const auto& [ledger, epsilon] : budgets) sum += epsilon;
  return absl::StrCat(
      "a data set's max_epsilon covers only the runs on that data set, so a "
      "person who is also in this site's other data ",
      unlimited ? "has no such protection"
                : absl::StrCat("may lose up to epsilon ", sum),
      "; set max_epsilon for the whole site to limit the total");
}

}  // namespace parley
