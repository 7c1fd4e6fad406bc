#include "common/features/tree_summary.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "common/base/json.h"
#include "common/features/tree_options.h"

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
  json.Set("sites", std::move(sites)).Set("importance", std::move(importance));
  return json.ToString() + "\n";
}

}  // namespace parley
