add_library(parley_study STATIC
  pipeline/cell_folder.cc
  implicit_bias/plan.cc
  report/figure.cc
  report/figure_scale.cc
  report/figure_surface.cc
  implicit_bias/arms.cc
  implicit_bias/figures.cc
  implicit_bias/findings.cc
  implicit_bias/last_layer.cc
  implicit_bias/paper_claims.cc
  implicit_bias/paper_parts.cc
  implicit_bias/paper_report.cc
  implicit_bias/sections.cc
  implicit_bias/report.cc
  implicit_bias/results.cc
  implicit_bias/verdict.cc
  implicit_bias/tables.cc
  implicit_bias/variants.cc
  report/report_page.cc
  report/sentence_table.cc
  pipeline/slurm_job.cc
  pipeline/slurm_study.cc
  pipeline/study_file.cc
  pipeline/study_progress.cc
  pipeline/study_runner.cc
)
target_link_libraries(parley_study PUBLIC
  parley_sim parley_server_round parley_server_store parley_survey parley_report parley_analysis parley_statistics parley_proto)
target_precompile_headers(parley_study REUSE_FROM parley_precompiled_messages)
