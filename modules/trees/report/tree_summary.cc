#include "modules/trees/report/tree_summary.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "modules/trees/model/forest.h"
#include "modules/trees/rules/tree_options.h"

namespace parley {

std::string TreeSummaryToJson(const v1::RunConfig& config,
                              const v1::TreesState& state) {
  struct Importance {
    std::string column;
    double gain = 0;
    int64_t splits = 0;
  };
  std::vector<Importance> columns;
  int f = 0;
  for (const TreeFeature& feature : TreeFeaturesOf(config)) {
    if (columns.empty() || columns.back().column != feature.column) {
      columns.push_back({feature.column});
    }
    columns.back().gain += state.gains(f);
    columns.back().splits += state.splits(f++);
  }
  std::ranges::stable_sort(columns, std::greater<>(), &Importance::gain);
  Json importance = Json::Array();
  for (const auto& [column, gain, splits] : columns) {
    importance.Add(Json::Object()
                       .Set("column", column)
                       .Set("gain", gain)
                       .Set("splits", splits));
  }
  Json sites = Json::Array();
  for (const auto& [site, rounds] : std::map<std::string, int64_t>(
           state.site_rounds().begin(), state.site_rounds().end())) {
    sites.Add(Json::Object().Set("site", site).Set("rounds", rounds));
  }
  Json json = Json::Object();
  json.Set("format", 1)
      .Set("rounds", std::max(state.steps_size() - 1, 0))
      .Set("trees_per_round", TreeSettingsOf(config).outputs())
      .Set("random_splits", config.privacy().has_dp());
  if (state.rows() > 0) json.Set("rows", state.rows());
  if (const std::string& name = config.model().trees().weights();
      !name.empty()) {
    json.Set("weights", name);
  }
  json.Set("sites", std::move(sites)).Set("importance", std::move(importance));
  return json.ToString() + "\n";
}

absl::Status CountSplits(const v1::RunConfig& config,
                         absl::Span<const float> parameters,
                         v1::TreesState& state) {
  const TreeSettings settings = TreeSettingsOf(config);
  const Forest forest(settings, parameters);
  PARLEY_RETURN_IF_ERROR(forest.Check());
  state.mutable_gains()->Resize(settings.features, 0);
  state.mutable_splits()->Resize(settings.features, 0);
  state.add_steps();  // The start, which precedes the rounds.
  for (int64_t round = 0; round < forest.rounds(); ++round) {
    state.add_steps();
    for (int i = 0; i < settings.outputs() * settings.nodes(); ++i) {
      const TreeNode node =
          forest.node(round, i / settings.nodes(), i % settings.nodes());
      if (node.kind < TreeNode::kMissingRight) continue;
      (*state.mutable_gains())[static_cast<int>(node.feature)] += node.gain;
      ++(*state.mutable_splits())[static_cast<int>(node.feature)];
    }
  }
  return absl::OkStatus();
}

}  // namespace parley
