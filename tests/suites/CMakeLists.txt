# The program behind ./check.
add_test(NAME suites_test COMMAND ${PARLEY_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run_test.py
  ${PROJECT_BINARY_DIR})
set_tests_properties(suites_test PROPERTIES LABELS "style;quick" TIMEOUT 300)
add_test(NAME suites_types
  COMMAND /usr/bin/mypy --strict --cache-dir ${CMAKE_CURRENT_BINARY_DIR}/mypy
          run.py table.py ../style/selection.py
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(suites_types PROPERTIES LABELS style)
