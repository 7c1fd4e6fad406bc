add_library(parley_server_aggregators STATIC
  held_out_measures.cc
  masked_sum.cc
  script_functions.cc
  strategy_aggregator.cc
  tally_sum.cc
  variances.cc
)
target_link_libraries(parley_server_aggregators PUBLIC
  parley_bridge parley_features parley_measures parley_server_strategies)
target_precompile_headers(parley_server_aggregators REUSE_FROM parley_precompiled_messages)
