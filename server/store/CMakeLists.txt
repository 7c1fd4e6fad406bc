add_library(parley_server_store STATIC
  checkpoint.cc
  data_hash.cc
  journal.cc
  movable_paths.cc
  recorded_run.cc
  resumed_run.cc
  run_store.cc
  sealed_sum_file.cc
)
target_link_libraries(parley_server_store PUBLIC
  absl::span absl::status absl::statusor absl::str_format absl::strings
  parley_base parley_setup parley_files parley_metrics parley_model parley_proto parley_wire)
target_precompile_headers(parley_server_store REUSE_FROM parley_precompiled_messages)
