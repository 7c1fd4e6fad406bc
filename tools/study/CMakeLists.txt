add_library(parley_study STATIC
  cell_folder.cc
  cells.cc
  figure.cc
  figure_scale.cc
  figure_surface.cc
  implicit_bias/arms.cc
  implicit_bias/figures.cc
  implicit_bias/findings.cc
  implicit_bias/last_layer.cc
  implicit_bias/paper_claims.cc
  implicit_bias/paper_parts.cc
  implicit_bias/paper_report.cc
  implicit_bias/sections.cc
  implicit_bias/study_report.cc
  implicit_bias/study_results.cc
  implicit_bias/study_verdict.cc
  implicit_bias/tables.cc
  implicit_bias/variants.cc
  report_page.cc
  sentence_table.cc
  slurm_job.cc
  slurm_study.cc
  study_file.cc
  study_progress.cc
  study_runner.cc
)
target_link_libraries(parley_study PUBLIC
  parley_sim parley_server_round parley_server_store parley_survey parley_report parley_analysis parley_statistics parley_proto)
target_precompile_headers(parley_study REUSE_FROM parley_precompiled_messages)
