#include "common/report/site_report.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "common/base/warning.h"

namespace parley {
namespace {

constexpr char kReasonNotShown[] = "(not shown to sites)";

// Returns the facts of a gossip run without its graph, which is SVG.
Json GossipForSites(const Json& facts) {
  if (!facts.is_object()) return {};
  const Json* const rho = facts.Find("rho");
  Json kept = Json::Object();
  kept.Set("graph", "")
      .Set("rho", rho == nullptr ? std::nullopt : rho->AsDouble());
  if (facts.Find("robust") != nullptr) kept.Set("robust", true);
  return kept;
}

// Pairs of a text and its replacement.
using Redactions = std::vector<std::pair<std::string, std::string>>;

// Collects the reasons for which sites are left out, since sentences repeat
// them.
void FindReasons(const Json& value, absl::string_view key,
                 Redactions& reasons) {
  const Json* const reason = value.Find("reason");
  if (key == "omitted_sites" && reason != nullptr &&
      reason->AsString() != nullptr && !reason->AsString()->empty()) {
    reasons.emplace_back(*reason->AsString(), kReasonNotShown);
  }
  for (const Json& item : value.items()) FindReasons(item, key, reasons);
  for (const auto& [name, member] : value.members())
    FindReasons(member, name, reasons);
}

// `value` is the member `key`, or an item of it, within the member `parent`.
// Results embed their provenance at several depths, so all levels are searched.
Json ValueForSites(const Json& value, absl::string_view parent,
                   absl::string_view key, const Redactions& reasons) {
  if (parent == "runs" && key == "gossip") return GossipForSites(value);
  if (value.is_array()) {
    Json items = Json::Array();
    for (const Json& item : value.items()) {
      if (key == "warnings" && !WarningOfJson(item).is_public) continue;
      items.Add(ValueForSites(item, parent, key, reasons));
    }
    return items;
  }
  if (value.is_object()) {
    Json members = Json::Object();
    for (const auto& [name, member] : value.members()) {
      members.Set(name, ValueForSites(member, key, name, reasons));
    }
    return members;
  }
  const std::string* const text = value.AsString();
  if (text == nullptr) return value;
  if (key == "reason" && (parent == "refusals" || parent == "omitted_sites")) {
    return kReasonNotShown;
  }
  if (parent == "runs" && (key == "reason" || key == "run_file")) return "";
  if (parent == "labels" && key == "why") return "";
  return absl::StrReplaceAll(*text, reasons);
}

}  // namespace

Json ReportForSites(const Json& data) {
  Redactions reasons;
  FindReasons(data, "", reasons);
  return ValueForSites(data, "", "", reasons);
}

}  // namespace parley
