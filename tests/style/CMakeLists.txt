# What the house style asks of the sources.
add_test(NAME includes COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/includes_test.py)
set_tests_properties(includes PROPERTIES LABELS style)
add_test(NAME lint_selection COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/selection_test.py)
set_tests_properties(lint_selection PROPERTIES LABELS "style;quick" SKIP_RETURN_CODE 77)
foreach(tool clang-format clang-tidy clang-analyzer flake8)
  string(REPLACE - _ name ${tool})
  add_test(NAME ${name} COMMAND ${PARLEY_PYTHON}
    ${CMAKE_CURRENT_SOURCE_DIR}/new_files_test.py ${tool} ${PROJECT_BINARY_DIR})
  set_tests_properties(${name} PROPERTIES LABELS style TIMEOUT 1200 SKIP_RETURN_CODE 77)
endforeach()
# These read all headers again for each folder that has a changed source, which takes minutes.
set_tests_properties(clang_tidy clang_analyzer PROPERTIES TIMEOUT 10800 PROCESSORS 2)
# It downloads the release build's environment.
add_test(NAME current_libraries COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/current_libraries_test.sh)
set_tests_properties(current_libraries PROPERTIES
  LABELS style TIMEOUT 3600 SKIP_RETURN_CODE 77 PROCESSORS 2)
