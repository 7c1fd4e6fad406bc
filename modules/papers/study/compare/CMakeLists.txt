add_library(parley_study_compare STATIC
  load.cc
  plan.cc
  report.cc
  stages.cc
)
target_link_libraries(parley_study_compare PUBLIC parley_study)
target_precompile_headers(parley_study_compare REUSE_FROM parley_precompiled_messages)
