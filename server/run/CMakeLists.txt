# What all kinds of run share: sessions, leases, files and status.
add_library(parley_server_run STATIC
  absentees.cc
  basic_driver.cc
  changed_rows.cc
  farewell.cc
  metric_watch.cc
  progress_watch.cc
  reception.cc
  run_files.cc
  run_log.cc
  session_table.cc
  site_warnings.cc
  status_board.cc
  step_watch.cc
  work_lane.cc
)
target_link_libraries(parley_server_run PUBLIC
  absl::any_invocable absl::flat_hash_map absl::statusor absl::strings
  absl::time parley_base parley_setup parley_files parley_proto parley_report
  parley_server_registry parley_server_store parley_wire)
target_precompile_headers(parley_server_run REUSE_FROM parley_precompiled_messages)
