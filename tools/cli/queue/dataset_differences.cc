#include "tools/cli/queue/dataset_differences.h"

#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/visible_text.h"
#include "common/data/spelling.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

constexpr size_t kMostNamedDifferences = 5;

struct ColumnOffers {
  std::set<std::string> sites;
  // The sites, by the column's type, label and levels.
  std::map<std::tuple<std::string, std::string, std::vector<std::string>>,
           std::set<std::string>>
      variants;
};

struct DatasetOffers {
  std::set<std::string> sites, sites_without_columns;
  std::vector<std::string> names;
  std::map<std::string, ColumnOffers>
      columns;  // By NameKey, as runs match them.
};

std::map<std::string, DatasetOffers> CollectOffers(
    const v1::ListSitesReply& reply) {
  std::map<std::string, DatasetOffers> all;
  for (const v1::SiteStatus& site : reply.site()) {
    for (const v1::OfferedDataset& dataset : site.datasets()) {
      DatasetOffers& offers = all[dataset.name()];
      (dataset.columns().empty() ? offers.sites_without_columns : offers.sites)
          .insert(site.name());
      for (int i = 0; i < dataset.columns_size(); ++i) {
        ColumnOffers& column = offers.columns[NameKey(dataset.columns(i))];
        if (column.sites.empty()) offers.names.push_back(dataset.columns(i));
        column.sites.insert(site.name());
        const v1::ColumnDetails& details =
            dataset.details_size() == dataset.columns_size()
                ? dataset.details(i)
                : v1::ColumnDetails::default_instance();
        const std::vector<std::string> levels(details.levels().begin(),
                                              details.levels().end());
        column
            .variants[{details.sql_type() == "timestamp" ? "timestamp"
                                                         : details.type(),
                       details.label(), levels}]
            .insert(site.name());
      }
    }
  }
  return all;
}

// Returns a text such as "type, label", or "" if the sites agree.
std::string DifferingAspects(const ColumnOffers& column, size_t sites) {
  std::set<std::string> types, labels;
  std::set<std::vector<std::string>> orders;
  std::set<std::set<std::string>> level_sets;
  for (const auto& [variant, names] : column.variants) {
    const auto& [type, label, levels] = variant;
    if (!type.empty()) types.insert(type);
    if (!label.empty()) labels.insert(label);
    if (levels.empty()) continue;
    orders.insert(levels);
    level_sets.emplace(levels.begin(), levels.end());
  }
  std::vector<std::string> aspects;
  if (column.sites.size() < sites) aspects.emplace_back("missing");
  if (types.size() > 1) aspects.emplace_back("type");
  if (level_sets.size() > 1) aspects.emplace_back("levels");
  if (orders.size() > level_sets.size()) aspects.emplace_back("order");
  if (labels.size() > 1) aspects.emplace_back("label");
  return absl::StrJoin(aspects, ", ");
}

}  // namespace

std::string FormatDatasetDifferences(const v1::ListSitesReply& reply) {
  std::string text;
  for (const auto& [dataset, offers] : CollectOffers(reply)) {
    std::vector<std::string> named;
    size_t count = 0;
    for (const std::string& name : offers.names) {
      const std::string aspects = DifferingAspects(
          offers.columns.at(NameKey(name)), offers.sites.size());
      if (aspects.empty() || ++count > kMostNamedDifferences) continue;
      named.push_back(absl::StrCat(Printable(name, 40), " (", aspects, ")"));
    }
    if (count == 0) continue;
    if (count > named.size()) {
      absl::StrAppend(&named.back(), " and ", count - named.size(), " more");
    }
    absl::StrAppend(&text, "The sites differ in ", absl::StrJoin(named, ", "),
                    "; see --dataset ", VisibleText(dataset), "\n");
  }
  return text;
}

absl::StatusOr<std::string> FormatDatasetColumns(
    const v1::ListSitesReply& reply, const std::string& name) {
  const std::map<std::string, DatasetOffers> all = CollectOffers(reply);
  if (!all.contains(name)) {
    std::string message = "no site offers the data set " + name;
    for (const auto& [other, offers] : all) {
      absl::StrAppend(&message,
                      other == all.begin()->first ? "; they offer " : ", ",
                      other);
    }
    return absl::NotFoundError(Printable(message, 1000));
  }
  const DatasetOffers& offers = all.at(name);
  std::vector<std::vector<std::string>> rows = {
      {"COLUMN", "DIFFERS", "SITES", "TYPE", "LABEL AND [LEVELS]"}};
  for (const std::string& column_name : offers.names) {
    const ColumnOffers& column = offers.columns.at(NameKey(column_name));
    const size_t first = rows.size();
    const auto add = [&](const std::set<std::string>& sites,
                         const std::string& type, const std::string& text) {
      const bool everywhere =
          sites == offers.sites && offers.sites_without_columns.empty();
      rows.push_back(
          {"", "", everywhere ? "all" : VisibleText(absl::StrJoin(sites, ", ")),
           type.empty() ? "unknown" : Printable(type, 20),
           text.empty() ? "-" : VisibleText(text)});
    };
    for (const auto& [variant, sites] : column.variants) {
      const auto& [type, label, levels] = variant;
      add(sites, type,
          levels.empty() ? label
                         : absl::StrCat(label, label.empty() ? "[" : " [",
                                        absl::StrJoin(levels, " | "), "]"));
    }
    std::set<std::string> lacking = offers.sites;
    for (const std::string& site : column.sites) lacking.erase(site);
    if (!lacking.empty()) add(lacking, "(missing)", "");
    rows[first][0] = Printable(column_name, 100);
    rows[first][1] = DifferingAspects(column, offers.sites.size());
  }
  const auto line = [](const char* title, const std::set<std::string>& sites) {
    if (sites.empty()) return std::string();
    return absl::StrCat(title, VisibleText(absl::StrJoin(sites, ", ")), "\n");
  };
  return absl::StrCat(
      line("Sites: ", offers.sites),
      line("Sites whose columns are unknown: ", offers.sites_without_columns),
      offers.names.empty() ? "" : "\n" + FormatTable(rows));
}

}  // namespace parley
