add_library(parley_client_sdk STATIC
  builtin_trainer.cc
  dp_sgd.cc
  local_method.cc
  same_rows.cc
  units.cc
)
target_link_libraries(parley_client_sdk PUBLIC
  parley_data parley_model parley_privacy parley_base
  absl::status absl::statusor absl::strings
  PRIVATE parley_files parley_kernels parley_measures parley_wire)
target_precompile_headers(parley_client_sdk REUSE_FROM parley_precompiled_messages)
