#include "modules/trees/rules/tree_options.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/data/csv/syntax.h"
#include "modules/tables/prepare/yes_or_no.h"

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

// Returns TreeSettings::monotone, or the error of CheckMonotoneColumns.
absl::StatusOr<std::map<int, int>> MonotoneOf(const v1::RunConfig& config) {
  const v1::Trees& trees = config.model().trees();
  std::map<int, int> monotone;
  for (const int direction : {1, -1}) {
    const auto& names = direction > 0 ? trees.increasing() : trees.decreasing();
    if (names.empty() || config.model().features() > kMaxTreeFeatures) continue;
    const std::vector<TreeFeature> features = TreeFeaturesOf(config);
    for (const std::string& name : names) {
      const auto found =
          std::ranges::find(features, name, &TreeFeature::column);
      if (found == features.end() || found->name != name) {
        return absl::InvalidArgumentError(absl::StrCat(
            "model.trees.", direction > 0 ? "increasing" : "decreasing",
            " names ", Printable(name),
            found == features.end()
                ? ", which is not a feature: it is misspelled, dropped, the "
                  "outcome, or not in data.columns"
                : ", which is a text column and has no order; derive a number "
                  "from it"));
      }
      monotone[static_cast<int>(found - features.begin())] = direction;
    }
  }
  return monotone;
}

// Returns a bound on the weights of all sites' rows, if the run file shows one.
std::optional<double> LargestWeight(const v1::RunConfig& config) {
  const std::string& name = config.model().trees().weights();
  if (name.empty()) return 1;
  Syntax x;
  for (const v1::DerivedColumn& column : config.data().derive()) {
    if (column.name() == name)
      x = ParseSyntax(column.expression()).value_or(Syntax());
  }
  for (size_t i = 0; x.IsCall("pmin") && i < x.args.size(); ++i) {
    if (x.args[i].kind == Syntax::Kind::kNumber && x.arg_names[i].empty())
      return x.args[i].number;
  }
  return std::nullopt;
}

}  // namespace

std::optional<double> LargestHessian(const v1::RunConfig& config,
                                     bool has_many_classes) {
  std::optional<double> largest = LargestWeight(config);
  if (!largest) return largest;
  if (config.model().trees().loss() != v1::Mlp::SQUARED)
    *largest *= has_many_classes ? 0.5 : 0.25;
  if (const auto& weights = config.local().class_weights(); !weights.empty())
    *largest *= std::ranges::max(weights);
  return largest;
}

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
      .evaluates_only = config.evaluation().only(),
      .weighted = !trees.weights().empty(),
      .monotone = MonotoneOf(config).value_or(std::map<int, int>())};
  if (config.data().prepare().for_new_rows()) {
    std::set<std::string> answers;
    for (const v1::PreparedColumn& column :
         config.data().prepare().prepared()) {
      if (IsAlwaysYesOrNo(column.number())) answers.insert(column.name());
    }
    for (const auto& [column, name] : TreeFeaturesOf(config)) {
      const bool is_category = name != column || answers.contains(column);
      settings.category_columns.push_back(is_category ? column : "");
    }
  }
  if (config.privacy().has_dp()) settings.privacy = TreePrivacyOf(config);
  return settings;
}

TreeSettings TreeSettingsOf(const v1::RunConfig& config) {
  return TreeSettingsOf(config, StatedFacts(config.model()));
}

absl::Status CheckMonotoneColumns(const v1::RunConfig& config) {
  return config.model().has_features() ? MonotoneOf(config).status()
                                       : absl::OkStatus();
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
