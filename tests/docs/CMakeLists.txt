# The manual: its commands work, and what it names exists.
parley_process_tests(walkthrough)
set(study docs.walkthrough.test_the_study_across_hospitals_finds_the_true_hazard_ratios)
set_property(TEST ${study} APPEND PROPERTY FIXTURES_REQUIRED python_package)
set_property(TEST ${study} APPEND PROPERTY
  ENVIRONMENT PYTHONPATH=${PROJECT_BINARY_DIR}/tests/python/site)
add_test(NAME docs.pages COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/pages_test.py
  ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_test(NAME docs.reference COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/reference_test.py
  ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
# MkDocs is installed together with the servers.
add_test(NAME docs.site COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/site_test.py)
set_tests_properties(docs.site PROPERTIES LABELS servers TIMEOUT 600)
