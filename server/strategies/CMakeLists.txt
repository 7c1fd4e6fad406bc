# strategy_table.cc is the list of strategies, so a new one needs no line here.
file(GLOB sources CONFIGURE_DEPENDS *.cc)
add_library(parley_server_strategies STATIC ${sources})
target_link_libraries(parley_server_strategies PUBLIC
  parley_base parley_features parley_kernels parley_model parley_proto parley_wire
  absl::function_ref
  absl::statusor)
target_precompile_headers(parley_server_strategies REUSE_FROM parley_precompiled_messages)
