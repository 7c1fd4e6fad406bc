add_library(parley_costs STATIC
  compression_costs.cc
  explain.cc
  explain_privacy.cc
  gossip_costs.cc
  loop_costs.cc
)
target_link_libraries(parley_costs
  PUBLIC parley_setup)
target_precompile_headers(parley_costs REUSE_FROM parley_precompiled_messages)
