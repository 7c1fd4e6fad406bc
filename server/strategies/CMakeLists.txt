add_library(parley_server_strategies STATIC
  coordinate_median.cc
  fed_avg.cc
  order_statistics.cc
  server_optimizer.cc
  strategy_table.cc
  trimmed_mean.cc
  uniform.cc
  update_view.cc
)
target_link_libraries(parley_server_strategies PUBLIC
  parley_base parley_kernels parley_model parley_proto parley_wire
  absl::function_ref
  absl::statusor)
target_precompile_headers(parley_server_strategies REUSE_FROM parley_precompiled_messages)
