parley_test(onnx_test TSAN PARSERS
  SOURCES exported_model_test.cc
  LIBS parley_files parley_onnx parley_onnx_proto parley_test_support)
target_compile_definitions(onnx_test PRIVATE
  PARLEY_EXPORTED="${PROJECT_SOURCE_DIR}/tests/exported")
parley_needs_onnxruntime(onnx_test)
parley_process_tests(exported exported_data exported_peers ONNXRUNTIME)
