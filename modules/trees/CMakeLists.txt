# Boosted trees: a site's sums, the coordinator's splits, and the forest.
add_library(parley_trees STATIC
  bin_edges.cc
  binned_rows.cc
  booster.cc
  forest.cc
  histogram_grower.cc
  objective.cc
  random_grower.cc
  settings.cc
  tree_site.cc
  xgboost_json.cc
)
target_link_libraries(parley_trees PUBLIC
  parley_base parley_data parley_model parley_privacy parley_proto)
target_precompile_headers(parley_trees REUSE_FROM parley_precompiled_common)
