add_library(parley_config STATIC
  build.cc
  central_evaluator.cc
  config_errors.cc
  config_text.cc
  data_rules.cc
  defaults.cc
  diagnostics_rules.cc
  dp_plan.cc
  earlier_defaults.cc
  explain.cc
  facts.cc
  field_path.cc
  goals.cc
  gossip_algorithm.cc
  gossip_costs.cc
  load.cc
  local_rules.cc
  measured_rounds.cc
  model_notes.cc
  own_data.cc
  own_data_form.cc
  overrides.cc
  ranges.cc
  renamed.cc
  rules.cc
  run_gossip.cc
  run_text.cc
  run_topology.cc
  start.cc
  suggest.cc
  survey.cc
  privacy_rules.cc
  program_rules.cc
  validate.cc
  wanted_clients.cc
  client_features.cc
  ineffective_settings.cc
  exported_rules.cc
  image_rules.cc
  layout_check.cc
  earlier_model.cc
)
target_link_libraries(parley_config
  PUBLIC parley_base parley_data parley_prepare parley_analysis parley_files parley_measures parley_model parley_onnx parley_privacy parley_topology parley_wire parley_proto
         absl::span absl::status absl::statusor absl::str_format absl::strings)
target_precompile_headers(parley_config REUSE_FROM parley_precompiled_messages)
