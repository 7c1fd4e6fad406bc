add_library(parley_server_aggregators STATIC
  held_out_measures.cc
  masked_aggregator.cc
  masked_sum.cc
  script_aggregator.cc
  script_functions.cc
  step_coder.cc
  strategy_aggregator.cc
  tally_sum.cc
  variance_reflector.cc
)
target_link_libraries(parley_server_aggregators PUBLIC
  parley_bridge parley_features parley_measures parley_server_store parley_server_strategies)
target_precompile_headers(parley_server_aggregators REUSE_FROM parley_precompiled_messages)
