# What all studies share. Each study is a library in a folder of its own.
add_library(parley_study STATIC
  pipeline/cell.cc
  pipeline/cell_folder.cc
  pipeline/slurm_job.cc
  pipeline/slurm_study.cc
  pipeline/study_file.cc
  pipeline/study_progress.cc
  pipeline/study_runner.cc
  report/figure.cc
  report/figure_scale.cc
  report/figure_surface.cc
  report/report_page.cc
  report/sentence_table.cc
)
target_link_libraries(parley_study PUBLIC
  parley_sim parley_server_round parley_server_store parley_survey parley_report parley_statistics parley_proto)
target_precompile_headers(parley_study REUSE_FROM parley_precompiled_messages)
