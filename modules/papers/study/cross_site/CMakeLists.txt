add_library(parley_study_cross_site STATIC
  cross_site.cc
  findings.cc
  parts.cc
  run_record.cc
  simulated_sites.cc
)
target_link_libraries(parley_study_cross_site PUBLIC parley_study parley_statistics)
target_precompile_headers(parley_study_cross_site REUSE_FROM parley_precompiled_messages)
