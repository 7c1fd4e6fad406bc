# The files of `parley demo`.
set(demo_names digits.textproto data/digits-images-idx3-ubyte.gz data/digits-labels-idx1-ubyte.gz)
set(demo_source ${CMAKE_CURRENT_BINARY_DIR}/demo_files.cc)
list(JOIN demo_names " " demo_words)
list(TRANSFORM demo_names PREPEND ${PROJECT_SOURCE_DIR}/examples/ OUTPUT_VARIABLE demo_paths)
add_custom_command(
  OUTPUT ${demo_source}
  COMMAND ${CMAKE_COMMAND} -DFOLDER=${PROJECT_SOURCE_DIR}/examples -DNAMES=${demo_words}
          -DOUT=${demo_source} -P ${CMAKE_CURRENT_SOURCE_DIR}/embed_demo.cmake
  DEPENDS embed_demo.cmake ${demo_paths}
  VERBATIM)

# `parley run`, and what it shares with the other commands.
add_library(parley_cli_run STATIC
  fellow.cc
  flower_app.cc
  local_run.cc
  pipes.cc
  progress.cc
  run_command.cc
  run_folder.cc
  run_to_resume.cc
  supervisor.cc
)
target_link_libraries(parley_cli_run PUBLIC
  parley_sim_names parley_server_host parley_server_store parley_client_rpc parley_costs parley_report)
target_precompile_headers(parley_cli_run REUSE_FROM parley_precompiled_rpc)
add_executable(parley-run EXCLUDE_FROM_ALL run_main.cc)
target_link_libraries(parley-run PRIVATE parley_cli_run)

# All but main, so that tests can call it.
add_library(parley_cli STATIC
  admin_target.cc
  approve_command.cc
  ask_sites.cc
  certs_command.cc
  certs_kit.cc
  certs_list.cc
  certs_request.cc
  certs_sign.cc
  command.cc
  csv_argument.cc
  csv_writer.cc
  data_command.cc
  data_profile.cc
  demo_command.cc
  describe_command.cc
  description_text.cc
  ensemble_source.cc
  evaluate_command.cc
  explain_command.cc
  explain_link.cc
  file_sites.cc
  fit_command.cc
  fit_output.cc
  logs_command.cc
  ls_command.cc
  model_command.cc
  model_source.cc
  picture_summary.cc
  posterior.cc
  predict_command.cc
  predictor.cc
  privacy_command.cc
  privacy_ledger.cc
  replay_command.cc
  report_command.cc
  rm_command.cc
  round_time.cc
  run_files.cc
  simulate_command.cc
  sites_command.cc
  stop_command.cc
  study_command.cc
  study_compare.cc
  study_decentralization.cc
  study_implicit_bias.cc
  study_session.cc
  submit_command.cc
  topology_command.cc
  topology_text.cc
  unlabelled_rows.cc
  version_command.cc
  watch_command.cc
  ${demo_source}
  starter_plan.cc
  starter_run.cc
  trial_fit.cc
  question_flags.cc
  queued_sites.cc
  study_cross_site.cc
  summary_command.cc
  text_table.cc
  record_command.cc
)
target_sources(parley_cli PRIVATE
  consortium_folder.cc
  enrol_member.cc
  invite_command.cc
  join_command.cc
  pin_command.cc
  serve_command.cc
)
set_source_files_properties(topology_command.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(parley_cli PUBLIC
  parley_cli_run parley_study parley_study_compare parley_study_cross_site parley_study_decentralization parley_sim parley_server_host parley_server_store parley_client_rpc parley_client_session parley_client_state parley_certs parley_costs parley_measures parley_prepare parley_report parley_files parley_topology
  parley_rpc parley_wire parley_model parley_proto parley_base)

add_executable(parley main.cc)
target_link_libraries(parley PRIVATE parley_cli)
target_precompile_headers(parley_cli REUSE_FROM parley_precompiled_rpc)
