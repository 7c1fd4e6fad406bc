#include "common/features/combinations.h"

#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/features/descriptors/feature.h"

namespace parley {
namespace {

using features::Claim;
using features::Feature;

bool Applies(features::Predicate when, const v1::RunConfig& config) {
  return when == nullptr || when(config);
}

// Returns the claim with which the feature removes the property, or null.
const Claim* RemovalBy(const Feature& feature, features::Property property,
                       const v1::RunConfig& config) {
  for (const Claim& claim : *feature.removes) {
    if (claim.property == property && Applies(claim.when, config)) {
      return &claim;
    }
  }
  return nullptr;
}

std::string AdviceOf(std::vector<absl::string_view> ways) {
  std::erase(ways, "");
  return ways.empty() ? "remove one of them" : absl::StrJoin(ways, ", or ");
}

// Returns the first reason why `feature` cannot work beside `other`.
std::optional<std::string> WhyNotWith(const Feature& feature,
                                      const Feature& other,
                                      const v1::RunConfig& config) {
  for (const Claim& need : *feature.needs) {
    const Claim* const removal = RemovalBy(other, need.property, config);
    if (removal == nullptr || !Applies(need.when, config)) continue;
    return absl::StrCat(need.reason, ", but ", removal->reason, "; ",
                        AdviceOf({need.advice, removal->advice}));
  }
  for (const features::Exclusion& exclusion : feature.excludes) {
    if (exclusion.name == other.setting.Name() &&
        Applies(exclusion.when, config)) {
      return exclusion.reason;
    }
  }
  return std::nullopt;
}

}  // namespace

void CheckCombinations(const v1::RunConfig& config, Complaints& complaints) {
  std::vector<const Feature*> used;
  for (const Feature& feature : features::AllFeatures()) {
    if (feature.setting.used(config) &&
        complaints.InRange(feature.setting.path)) {
      used.push_back(&feature);
    }
  }
  std::vector<std::string> refused_sections;
  const auto is_moot = [&refused_sections](const Feature* feature) {
    return absl::c_any_of(refused_sections, [feature](const std::string& path) {
      return absl::StartsWith(feature->setting.path, path);
    });
  };
  for (const Feature* const feature : used) {
    if (is_moot(feature)) continue;
    const features::Setting& setting = feature->setting;
    for (const Feature* const other : used) {
      if (other == feature || is_moot(other)) continue;
      const auto why = WhyNotWith(*feature, *other, config);
      if (!why.has_value()) continue;
      complaints.Incompatible(setting.path, other->setting.Name(), *why,
                              setting.qualifier);
      refused_sections.push_back(setting.path + ".");
    }
  }
}

std::optional<std::string> WhatRemoves(const v1::RunConfig& config,
                                       features::Property property) {
  for (const Feature& feature : features::AllFeatures()) {
    const Claim* const removal = RemovalBy(feature, property, config);
    if (removal == nullptr || !feature.setting.used(config)) continue;
    return absl::StrCat(feature.setting.Name(), ": ", removal->reason, "; ",
                        AdviceOf({removal->advice}));
  }
  return std::nullopt;
}

}  // namespace parley
