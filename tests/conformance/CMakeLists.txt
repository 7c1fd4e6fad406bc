# A client in Python, made from the .proto files, against the real coordinator.
add_test(NAME conformance_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/conformance_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${PROJECT_SOURCE_DIR}/proto)
add_test(NAME secure_conformance_test
  COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/secure_test.py
          ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${PROJECT_SOURCE_DIR}/proto)
set_tests_properties(conformance_test secure_conformance_test PROPERTIES TIMEOUT 120)
