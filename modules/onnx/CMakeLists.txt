add_library(parley_onnx STATIC
  exported_file.cc
  exported_model.cc
  onnx_session.cc
  allow_list.cc
  gradient_difference.cc
  graph_index.cc
  loss_facts.cc
  row_check.cc
  target_scores.cc
)
target_link_libraries(parley_onnx PUBLIC
  parley_base parley_model absl::span absl::status absl::statusor)
target_link_libraries(parley_onnx PRIVATE
  absl::flat_hash_map absl::flat_hash_set absl::str_format absl::strings parley_onnx_proto
  PkgConfig::XXHASH ${CMAKE_DL_LIBS})
target_precompile_headers(parley_onnx REUSE_FROM parley_precompiled_common)
