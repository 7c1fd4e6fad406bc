parley_test(files_test PARSERS
  SOURCES fence_test.cc file_io_test.cc npz_test.cc output_test.cc parameter_file_test.cc
          peer_models_test.cc python_test.cc safetensors_test.cc scratch_file_test.cc zip_test.cc
  LIBS parley_files parley_test_support)

# The test that needs the safetensors package runs by itself.
set(package_test PythonTest.TheSafetensorsPackageReadsOurs)
set_tests_properties(files_test PROPERTIES ENVIRONMENT GTEST_FILTER=-${package_test})
add_test(NAME safetensors_package_test COMMAND sh -c
  "PARLEY_SAFETENSORS=$(echo \"$1\"/lib/python3*/site-packages) \"$0\" --gtest_filter=${package_test}"
  $<TARGET_FILE:files_test> ${PARLEY_TEST_VENV})
parley_needs_pypi(safetensors_package_test)
