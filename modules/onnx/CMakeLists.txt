parley_module_library(parley_onnx model HEADER common LIBS parley_files)
target_link_libraries(parley_onnx PRIVATE absl::flat_hash_set parley_onnx_proto ${CMAKE_DL_LIBS})
target_link_libraries(parley_modules PUBLIC parley_onnx)
