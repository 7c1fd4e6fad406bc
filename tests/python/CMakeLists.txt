# The package in python/: installed as a user would, without a network, and
# tested there.
set(site ${CMAKE_CURRENT_BINARY_DIR}/site)

add_test(NAME python_install
  COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/install.sh ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR})
set(pytest -m pytest -q -p no:cacheprovider -rs)
set(quick ${PROJECT_SOURCE_DIR}/python/tests/test_client.py)
add_test(NAME python_test.quick COMMAND ${PARLEY_PYTHON} -B ${pytest} ${quick})
set(frames ${PROJECT_SOURCE_DIR}/python/tests/test_frames.py)
add_test(NAME python_test
  COMMAND ${PARLEY_PYTHON} -B ${pytest} ${PROJECT_SOURCE_DIR}/python/tests --ignore ${quick}
          --ignore ${frames})
# That skips what needs PyTorch. The files with such tests run again with it, in five
# processes, because importing PyTorch takes longer than most of these files.
file(GLOB files CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/python/tests/test_*.py)
foreach(file IN LISTS files)
  file(STRINGS ${file} needs_torch REGEX "PyTorch is not installed")
  if(file MATCHES "/test_flower_sum[.]py$")  # It forks often, which is slow after that import.
    set(flower_sum_files ${file})
  elseif(needs_torch AND file MATCHES "/test_(export|flower|loop)[a-z_]*[.]py$")
    list(APPEND ${CMAKE_MATCH_1}_files ${file})
  elseif(needs_torch)
    list(APPEND clients_files ${file})
  endif()
endforeach()
foreach(group clients export flower flower_sum loop)
  add_test(NAME pytorch.${group} COMMAND ${PARLEY_TEST_VENV}/bin/python ${pytest} ${${group}_files})
  list(APPEND torch_tests pytorch.${group})
endforeach()
# The grpcio of PyPI has another TLS library than Debian's.
add_test(NAME pypi.test_pure_kits
  COMMAND ${PARLEY_TEST_VENV}/bin/python ${pytest} ${PROJECT_SOURCE_DIR}/python/tests/test_pure_kits.py)
add_test(NAME pypi.test_frames COMMAND ${PARLEY_TEST_VENV}/bin/python ${pytest} ${frames})
add_test(NAME pytorch.oldest_trainers
  COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/oldest_trainers.sh ${PARLEY_TEST_VENV})
list(APPEND torch_tests pypi.test_pure_kits pypi.test_frames pytorch.oldest_trainers)
add_test(NAME python_types
  COMMAND /usr/bin/mypy --config-file pyproject.toml --cache-dir ${CMAKE_CURRENT_BINARY_DIR}/mypy
  WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/python)

add_test(NAME python_typed_use
  COMMAND /usr/bin/mypy --strict --follow-imports silent
          --cache-dir ${CMAKE_CURRENT_BINARY_DIR}/mypy_use
          ${PROJECT_SOURCE_DIR}/python/tests/typed_use.py
          ${PROJECT_SOURCE_DIR}/modules/tables/sources)

set_tests_properties(python_install PROPERTIES FIXTURES_SETUP python_package TIMEOUT 120)
set_tests_properties(python_test python_test.quick ${torch_tests} PROPERTIES
  FIXTURES_REQUIRED python_package TIMEOUT 1200
  ENVIRONMENT "PYTHONPATH=${site};PARLEY_BIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
set_tests_properties(python_typed_use PROPERTIES
  FIXTURES_REQUIRED python_package ENVIRONMENT "MYPYPATH=${site}")
set_tests_properties(python_install python_test python_test.quick python_typed_use
  PROPERTIES LABELS python)
set_tests_properties(python_types PROPERTIES LABELS "python;style")
parley_needs_pypi(${torch_tests})
parley_needs_onnxruntime(${torch_tests})
set_tests_properties(python_test PROPERTIES COST 100)
set_tests_properties(pytorch.clients pytorch.export pytorch.flower pytorch.flower_sum pytorch.loop
  PROPERTIES COST 300 TIMEOUT 2400)
set_property(TEST ${torch_tests} APPEND PROPERTY ENVIRONMENT OMP_NUM_THREADS=1)
