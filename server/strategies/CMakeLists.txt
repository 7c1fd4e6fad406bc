add_library(parley_server_strategies STATIC
  bulyan.cc
  coordinate_median.cc
  fed_avg.cc
  fed_nova.cc
  geometric_median.cc
  krum.cc
  order_statistics.cc
  q_fed_avg.cc
  selecting_mean.cc
  server_optimizer.cc
  strategy_table.cc
  trimmed_mean.cc
  uniform.cc
  update_geometry.cc
  update_view.cc
)
target_link_libraries(parley_server_strategies PUBLIC
  parley_base parley_features parley_kernels parley_model parley_proto parley_wire
  absl::function_ref
  absl::statusor)
target_precompile_headers(parley_server_strategies REUSE_FROM parley_precompiled_messages)
