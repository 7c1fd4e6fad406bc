# What users build on, as they build on it. The examples' builds know nothing of
# sanitizers.
if(PARLEY_SANITIZE)
  return()
endif()
add_test(NAME package_test COMMAND ${PARLEY_PYTHON}
  ${CMAKE_CURRENT_SOURCE_DIR}/package_test.py ${PROJECT_BINARY_DIR})
set_tests_properties(package_test PROPERTIES TIMEOUT 1200 COST 100 LABELS package)
foreach(kind wheel deb)
  add_test(NAME ${kind}_test COMMAND ${PARLEY_PYTHON}
    ${CMAKE_CURRENT_SOURCE_DIR}/${kind}_test.py ${PROJECT_BINARY_DIR})
  set_tests_properties(${kind}_test PROPERTIES TIMEOUT 600 COST 30 LABELS package)
endforeach()
add_test(NAME source_test COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/source_test.py)
set_tests_properties(source_test PROPERTIES TIMEOUT 120 LABELS package)
add_test(NAME kubernetes_test COMMAND sh
  ${CMAKE_CURRENT_SOURCE_DIR}/kubernetes_test.sh ${PROJECT_SOURCE_DIR}/docker/kubernetes.yaml
  ${PROJECT_SOURCE_DIR}/docker/kubernetes-standby.yaml)
parley_needs_pypi(kubernetes_test)
parley_script_test(portable_test PROPERTIES TIMEOUT 10800 RUN_SERIAL ON)
