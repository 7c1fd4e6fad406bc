parley_test(trees_test TSAN SOURCES histogram_test.cc trees_test.cc
  LIBS parley_trees parley_test_support)
parley_process_tests(trees)

add_test(NAME xgboost_test
  COMMAND ${PARLEY_TEST_VENV}/bin/python ${CMAKE_CURRENT_SOURCE_DIR}/xgboost_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(xgboost_test PROPERTIES TIMEOUT 600 FIXTURES_REQUIRED python_package
  ENVIRONMENT "PYTHONPATH=${PROJECT_BINARY_DIR}/tests/python/site;PARLEY_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
parley_needs_pypi(xgboost_test)
