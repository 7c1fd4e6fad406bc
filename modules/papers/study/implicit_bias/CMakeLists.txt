add_library(parley_study_implicit_bias STATIC
  arms.cc
  figures.cc
  findings.cc
  last_layer.cc
  paper_claims.cc
  paper_parts.cc
  paper_report.cc
  plan.cc
  report.cc
  results.cc
  sections.cc
  tables.cc
  variants.cc
  verdict.cc
)
target_link_libraries(parley_study_implicit_bias PUBLIC parley_study parley_analysis)
target_precompile_headers(parley_study_implicit_bias REUSE_FROM parley_precompiled_messages)
