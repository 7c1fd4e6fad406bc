add_library(parley_survey STATIC
  data_warnings.cc
  dp_counts.cc
  dp_survey.cc
  probe_data.cc
  rare_categories.cc
  response.cc
  secure_survey.cc
  survey.cc
  survey_provenance.cc
  survey_result.cc
)
target_link_libraries(parley_survey
  PUBLIC parley_setup)
target_precompile_headers(parley_survey REUSE_FROM parley_precompiled_messages)
