// Removes the figures of single sites from a report's data.
#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/warning.h"
#include "common/report/round_report.h"
#include "common/report/site_report.h"

namespace parley {
namespace {

Json ItemsWhere(const Json& list, absl::FunctionRef<bool(size_t)> keeps) {
  Json kept = Json::Array();
  for (size_t i = 0; i < list.items().size(); ++i) {
    if (keeps(i)) kept.Add(list.items()[i]);
  }
  return kept;
}

Json NullsLike(const Json& list) {
  return Json::Array(std::vector<Json>(list.items().size()));
}

class OtherSiteFilter {
 public:
  OtherSiteFilter(const Json& data, std::string site) : site_(std::move(site)) {
    FindNames(data, "");
    others_.erase(site_);
  }

  // `value` is the member `key`, or an item of it, within the member `parent`.
  Json Filtered(const Json& value, absl::string_view parent,
                absl::string_view key) const {
    // The least and the greatest of the sites' scores are single sites' too.
    if (parent == "runs" && key.substr(0, 7) == "spread_")
      return NullsLike(value);
    if (parent == "runs" && key == "cells") return WithoutScores(value);
    if (value.is_array()) {
      Json items = Json::Array();
      for (const Json& item : value.items()) {
        if (!IsOfOtherSite(item, parent, key))
          items.Add(Filtered(item, parent, key));
      }
      return items;
    }
    if (!value.is_object()) return value;
    Json members = Json::Object();
    for (const auto& [name, member] : value.members()) {
      // The other sites stay listed, but without the counts of their rows.
      const bool is_flow =
          key == "sites" && name == "flow" && value.TextOf("name") != site_;
      if (key == "metrics" && name == kRowsRatio) continue;
      members.Set(name, is_flow ? Json() : Filtered(member, key, name));
    }
    return key == "description" ? WithoutOtherColumns(members) : members;
  }

 private:
  void FindNames(const Json& value, absl::string_view key) {
    if (key == "sites" && value.AsString() != nullptr)
      others_.insert(*value.AsString());
    if (key == "clients" && value.is_object())
      others_.insert(value.TextOf("name"));
    for (const Json& item : value.items()) FindNames(item, key);
    for (const auto& [name, member] : value.members()) FindNames(member, name);
  }

  bool IsOfOtherSite(const Json& item, absl::string_view parent,
                     absl::string_view key) const {
    if (key == "by_site") return item.TextOf("site") != site_;
    if (key == "warnings") return QuotesSurvey(WarningOfJson(item));
    const auto is_name = [](const Json& cell, const auto& names) {
      return cell.AsString() != nullptr && names.contains(*cell.AsString());
    };
    if (item.items().empty()) return false;
    if (parent == "sites" && key == "rows")
      return !is_name(item.items()[0], std::set{site_});
    return parent == "sections" && key == "table" &&
           std::ranges::any_of(item.items(), [&](const Json& cell) {
             return is_name(cell, others_);
           });
  }

  // Each round has the clients, their states and their scores.
  static Json WithoutScores(const Json& rounds) {
    Json kept = Json::Array();
    for (const Json& round : rounds.items()) {
      std::vector<Json> lists = round.items();
      if (lists.size() > 2) lists[2] = NullsLike(lists[2]);
      kept.Add(Json::Array(lists));
    }
    return kept;
  }

  // Table 1 has a column for each of its strata, after two of labels.
  Json WithoutOtherColumns(const Json& description) const {
    const Json* const strata = description.Find("strata");
    const Json* const variables = description.Find("variables");
    const Json* const table = description.Find("table");
    if (!strata || !variables || !table) return description;
    const auto keeps = [&](size_t i) {
      return i >= strata->items().size() ||
             strata->items()[i].TextOf("kind") != "site" ||
             strata->items()[i].TextOf("name") == site_;
    };
    Json lines = Json::Array(), kept = Json::Array();
    for (const Json& line : table->items())
      lines.Add(
          ItemsWhere(line, [&](size_t i) { return i < 2 || keeps(i - 2); }));
    for (Json variable : variables->items()) {
      if (const Json* const cells = variable.Find("cells"))
        variable.Replace("cells", ItemsWhere(*cells, keeps));
      kept.Add(std::move(variable));
    }
    Json result = description;
    result.Replace("strata", ItemsWhere(*strata, keeps))
        .Replace("variables", std::move(kept))
        .Replace("table", std::move(lines));
    return result;
  }

  const std::string site_;
  std::set<std::string> others_;
};

}  // namespace

Json WithoutOtherSites(const Json& data, const std::string& site) {
  return OtherSiteFilter(data, site).Filtered(data, "", "");
}

}  // namespace parley
