# What the commands share, whether they are in tools/cli or in a module.
add_library(parley_cli_shared STATIC
  admin_target.cc
  await_run.cc
  consortium_folder.cc
  coordinator_connection.cc
  event_printer.cc
  fellow.cc
  local_run.cc
  model_source.cc
  pipes.cc
  progress.cc
  run_files.cc
  run_folder.cc
  supervisor.cc
  training_script.cc
)
target_link_libraries(parley_cli_shared PUBLIC
  parley_sim_names parley_server_host parley_server_store parley_client_rpc parley_certs parley_report)
target_precompile_headers(parley_cli_shared REUSE_FROM parley_precompiled_rpc)
