file(GLOB descriptors CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} descriptors/*.cc)
add_library(parley_features STATIC
  aggregation_traits.cc
  client_features.cc
  client_state.cc
  combinations.cc
  compression.cc
  dp_plan.cc
  fragments.cc
  gossip_algorithm.cc
  outliers.cc
  step_weights.cc
  personal.cc
  pooled_answer.cc
  run_gossip.cc
  run_topology.cc
  ${descriptors}
  rules/data_rules.cc
  rules/diagnostics_rules.cc
  rules/fault_rules.cc
  rules/image_rules.cc
  rules/ineffective_settings.cc
  rules/local_rules.cc
  rules/loop_rules.cc
  rules/message_rules.cc
  rules/offered_datasets.cc
  rules/personal_rules.cc
  rules/privacy_rules.cc
  rules/program_rules.cc
  rules/rules.cc
  rules/strategy_rules.cc
  rules/validate.cc
  rules/wanted_clients.cc
)
target_link_libraries(parley_features
  PUBLIC parley_config parley_data parley_measures parley_privacy
         parley_topology parley_wire)
target_precompile_headers(parley_features REUSE_FROM parley_precompiled_messages)
