#include "common/features/tree_options.h"

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

TreePrivacy TreePrivacyOf(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  TreePrivacy privacy = {.clip_norm = dp.clip_norm()};
  if (dp.target().has_deviation()) {
    privacy.target_mean = dp.target().mean();
    privacy.target_deviation = dp.target().deviation();
  }
  for (const v1::PreparedColumn& column : config.data().prepare().prepared()) {
    if (const v1::PreparedNumber& as = column.number(); as.has_high()) {
      privacy.ranges.emplace_back(as.offset() + as.low() * as.scale(),
                                  as.offset() + as.high() * as.scale());
    }
    const v1::PreparedText& as = column.text();
    privacy.ranges.insert(privacy.ranges.end(),
                          as.text_size() + (as.others() ? 1 : 0), {0, 1});
  }
  return privacy;
}

}  // namespace

TreeSettings TreeSettingsOf(const v1::RunConfig& config,
                            const DataFacts& facts) {
  const v1::Trees& trees = config.model().trees();
  const auto& weights = config.local().class_weights();
  TreeSettings settings = {
      .features = static_cast<int>(facts.features),
      // One class, or an unknown number, is refused as 1.
      .classes = trees.loss() == v1::Mlp::SQUARED
                     ? 0
                     : std::max(static_cast<int>(facts.classes), 1),
      .depth = trees.depth(),
      .bins = trees.bins(),
      .min_rows = trees.min_rows(),
      .max_rounds = trees.max_rounds(),
      .learning_rate = trees.learning_rate(),
      .lambda = trees.lambda(),
      .min_child_weight = trees.min_child_weight(),
      .seed = config.seed(),
      .class_weights = {weights.begin(), weights.end()},
      .balanced = config.local().class_weight() != 0,
      .evaluates_only = config.evaluation().only()};
  if (config.privacy().has_dp()) settings.privacy = TreePrivacyOf(config);
  return settings;
}

TreeSettings TreeSettingsOf(const v1::RunConfig& config) {
  return TreeSettingsOf(config, StatedFacts(config.model()));
}

std::vector<TreeFeature> TreeFeaturesOf(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  std::vector<TreeFeature> features;
  for (const v1::PreparedColumn& column : data.prepare().prepared()) {
    const std::string& name = column.name();
    if (column.has_number()) features.push_back({name, name});
    for (const std::string& category : column.text().text()) {
      features.push_back({name, absl::StrCat(name, "=", category)});
    }
    if (column.text().others()) features.push_back({name, name + "=(other)"});
  }
  const int64_t count = config.model().features();
  if (std::ssize(features) == count) return features;
  features.clear();
  for (int f = 0; f < count; ++f) {
    const std::string name =
        data.columns_size() == count ? data.columns(f) : absl::StrCat("f", f);
    features.push_back({name, name});
  }
  return features;
}

}  // namespace parley
