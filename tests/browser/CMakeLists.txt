# The pages as a browser shows them: Debian's chromium, without a screen.
add_test(NAME report_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/report_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
          --pictures ${CMAKE_CURRENT_BINARY_DIR}/pictures)
add_test(NAME live_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/live_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${PROJECT_SOURCE_DIR}/proto
          --pictures ${CMAKE_CURRENT_BINARY_DIR}/pictures)
add_test(NAME study_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/study_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
          --pictures ${CMAKE_CURRENT_BINARY_DIR}/pictures)
add_test(NAME fit_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/fit_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
          --pictures ${CMAKE_CURRENT_BINARY_DIR}/pictures)
add_test(NAME results_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/results_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(fit_browser_test results_browser_test PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77)
add_test(NAME site_page_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/site_page_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
          --pictures ${CMAKE_CURRENT_BINARY_DIR}/pictures)
add_test(NAME studies_browser_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/studies_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(site_page_browser_test studies_browser_test PROPERTIES
  TIMEOUT 600 SKIP_RETURN_CODE 77)
set_tests_properties(report_browser_test live_browser_test study_browser_test PROPERTIES
  TIMEOUT 1200 COST 100 SKIP_RETURN_CODE 77)
