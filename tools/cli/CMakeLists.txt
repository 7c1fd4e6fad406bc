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

# `parley run`, which also exists without the modules.
add_library(parley_cli_run STATIC
  local/flower_app.cc
  local/run_command.cc
  local/run_to_resume.cc
)
target_link_libraries(parley_cli_run PUBLIC parley_cli_shared parley_costs)
target_precompile_headers(parley_cli_run REUSE_FROM parley_precompiled_rpc)
add_library(parley_run_main OBJECT run_main.cc)
target_link_libraries(parley_run_main PUBLIC parley_cli_run)
if(PARLEY_CORE)  # The other commands combine the framework with its modules.
  return()
endif()

# The coordinator of Python's parley.run, with all clients in its process.
add_library(parley_cli_local_clients STATIC
  local/hosted_clients.cc
  local/local_network.cc
  local/worker_pool.cc
)
target_link_libraries(parley_cli_local_clients PUBLIC
  parley_bridge parley_client_program parley_server_host parley_server_program parley_sim)
target_precompile_headers(parley_cli_local_clients REUSE_FROM parley_precompiled_messages)

# All but main, so that tests can call it.
add_library(parley_cli STATIC
  consortium/certs_command.cc
  consortium/certs_kit.cc
  consortium/certs_list.cc
  consortium/certs_request.cc
  consortium/certs_sign.cc
  command.cc
  local/demo_command.cc
  local/run_tables.cc
  models/ensemble_source.cc
  models/evaluate_command.cc
  planning/explain_command.cc
  planning/explain_link.cc
  queue/dataset_differences.cc
  queue/logs_command.cc
  queue/ls_command.cc
  models/known_classes.cc
  models/model_command.cc
  models/posterior.cc
  models/predict_command.cc
  models/predictor.cc
  site/privacy_command.cc
  site/privacy_ledger.cc
  local/replay_command.cc
  local/report_command.cc
  queue/rm_command.cc
  planning/round_time.cc
  local/simulate_command.cc
  queue/show_run.cc
  queue/sites_command.cc
  queue/stop_command.cc
  queue/app_run.cc
  queue/submit_command.cc
  planning/topology_command.cc
  planning/topology_text.cc
  study_command.cc
  version_command.cc
  queue/watch_command.cc
  ${demo_source}
)
target_sources(parley_cli PRIVATE
  consortium/enrol_member.cc
  consortium/invite_command.cc
  consortium/join_command.cc
  consortium/pin_command.cc
  consortium/serve_command.cc
  consortium/serve_addresses.cc
  consortium/certs_revoke.cc
  consortium/members_command.cc
  consortium/folder_copy.cc
  consortium/backup_command.cc
  consortium/restore_command.cc
)
set_source_files_properties(planning/topology_command.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
  COMPILE_OPTIONS $<$<CXX_COMPILER_ID:GNU>:-Wno-stringop-overflow>)  # GCC 12 errs in std::string.
target_link_libraries(parley_cli PUBLIC
  parley_cli_run parley_cli_local_clients parley_sim parley_server_host parley_server_store parley_client_rpc parley_client_session parley_client_state parley_certs parley_costs parley_measures parley_report parley_files parley_topology
  parley_rpc parley_wire parley_model parley_proto parley_base)

target_link_libraries(parley_cli PUBLIC parley_modules_client)
target_link_libraries(parley_cli PRIVATE parley_server_program parley_server_access parley_http)

add_executable(parley main.cc)
target_link_libraries(parley PRIVATE parley_cli)
target_precompile_headers(parley_cli REUSE_FROM parley_precompiled_rpc)
