# Several runs on one coordinator, or one.
add_library(parley_server_host STATIC
  endpoint.cc
  final_model_gate.cc
  folder_archive.cc
  parts/default_secure_sum.cc
  parts/host_sequences.cc
  parts/hosted_run.cc
  parts/lobby.cc
  parts/run_queue.cc
  parts/run_scheduler.cc
  parts/run_supervisor.cc
  parts/run_table.cc
  parts/session_router.cc
  parts/status_publisher.cc
  queue_folder.cc
  run_file_reader.cc
  run_host.cc
  run_names.cc
  run_removal.cc
  run_times.cc
  site_directory.cc
  site_file.cc
  site_notices.cc
)
target_link_libraries(parley_server_host PUBLIC
  absl::any_invocable absl::status absl::statusor absl::strings absl::time
  parley_base parley_setup parley_files parley_proto parley_report
  parley_server_assembly parley_server_registry
  parley_server_rendezvous parley_server_store parley_server_strategies)
target_precompile_headers(parley_server_host REUSE_FROM parley_precompiled_messages)
