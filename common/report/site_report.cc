#include "common/report/site_report.h"

#include <optional>
#include <string>

#include "absl/strings/string_view.h"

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

// `value` is the member `key`, or an item of it, within the member `parent`.
// Results embed their provenance at several depths, so all levels are searched.
Json ValueForSites(const Json& value, absl::string_view parent,
                   absl::string_view key) {
  if (parent == "runs" && key == "gossip") return GossipForSites(value);
  if (value.is_array()) {
    Json items = Json::Array();
    for (const Json& item : value.items()) {
      items.Add(ValueForSites(item, parent, key));
    }
    return items;
  }
  if (value.is_object()) {
    Json members = Json::Object();
    for (const auto& [name, member] : value.members()) {
      members.Set(name, ValueForSites(member, key, name));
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
  if (text->starts_with("Left out: site ")) {  // From ProvenanceText.
    return text->substr(0, text->find(','));
  }
  return value;
}

}  // namespace

Json ReportForSites(const Json& data) { return ValueForSites(data, "", ""); }

}  // namespace parley
