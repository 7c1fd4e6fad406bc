add_library(parley_config STATIC
  config_errors.cc
  config_text.cc
  defaults.cc
  stated_defaults.cc
  field_path.cc
  goals.cc
  local_options.cc
  training_defaults.cc
  measured_rounds.cc
  model_options.cc
  overrides.cc
  privacy_text.cc
  question_text.cc
  ranges.cc
  run_queries.cc
  run_text.cc
  suggest.cc
  survey_needs.cc
  workload.cc
)
target_link_libraries(parley_config
  PUBLIC parley_base parley_model parley_proto
         absl::span absl::status absl::statusor absl::str_format absl::strings
  PRIVATE parley_data)
target_precompile_headers(parley_config REUSE_FROM parley_precompiled_messages)
