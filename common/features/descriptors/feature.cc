#include "common/features/descriptors/feature.h"

#include <algorithm>
#include <map>

#include "common/base/log.h"
#include "common/config/hooks.h"
#include "common/features/descriptors/tables.h"

namespace parley::features {

const std::vector<Feature>& AllFeatures() {
  static const auto& all = *[] {
    auto* const features = new std::vector<Feature>;
    for (const auto table : kTables) {
      for (Feature& feature : table()) features->push_back(std::move(feature));
    }
    for (const auto& [name, add] : HooksOf<RunHooks>().features) add(*features);
    return features;
  }();
  return all;
}

void InsertBefore(const std::string& name, const std::vector<Feature>& added,
                  std::vector<Feature>& all) {
  const auto place = std::ranges::find(
      all, name, [](const Feature& one) { return one.setting.Name(); });
  PARLEY_CHECK(place != all.end());
  all.insert(place, added.begin(), added.end());
}

Cost CostOf(Run run) {
  static constexpr int64_t Cost::*kMembers[] = {
      &Cost::payloads,
      &Cost::coordinator_vectors,
      &Cost::coordinator_float64_vectors,
      &Cost::coordinator_vectors_per_update,
      &Cost::coordinator_bytes_per_pair,
      &Cost::client_vectors,
      &Cost::client_models,
      &Cost::copies_per_payload,
      &Cost::trained_models};
  static_assert(std::size(kMembers) * sizeof(int64_t) == sizeof(Cost));
  Cost sum;
  for (const Feature& feature : AllFeatures()) {
    // Every simulated client calls this, and most features cost nothing.
    if (*feature.cost == Cost() || !feature.setting.used(run)) continue;
    for (const auto member : kMembers) sum.*member += (*feature.cost).*member;
  }
  return sum;
}

std::vector<Paragraph> WhatLeavesASite(const Request& request) {
  std::map<Topic, std::string> texts;
  for (const Feature& feature : AllFeatures()) {
    if (!feature.setting.used(request.run)) continue;
    for (const Disclosure& disclosure : *feature.sends) {
      std::string& text = texts[disclosure.topic];
      if (text.empty()) text = disclosure.text(request);
    }
  }
  std::vector<Paragraph> paragraphs;
  for (auto& [topic, text] : texts) {
    if (!text.empty()) paragraphs.push_back({topic, std::move(text)});
  }
  return paragraphs;
}

}  // namespace parley::features
