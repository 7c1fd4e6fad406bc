add_library(parley_study_decentralization STATIC
  answers.cc
  claims.cc
  figures.cc
  load.cc
  lockstep_peers.cc
  lockstep_run.cc
  plan.cc
  report.cc
  results.cc
  stages.cc
  surfaces.cc
  twin_noise.cc
)
target_link_libraries(parley_study_decentralization
  PUBLIC parley_study
  PRIVATE parley_curvature absl::random_distributions)
target_precompile_headers(parley_study_decentralization REUSE_FROM parley_precompiled_messages)
