find_package(GTest REQUIRED)
# The Python that has the packages of the tests.
set(PARLEY_PYTHON /usr/bin/python3)
if(DEFINED ENV{PARLEY_PYTHON})
  set(PARLEY_PYTHON $ENV{PARLEY_PYTHON})
endif()

# Most tests compute little themselves, and compile in half the time without optimization.
# Each set of options needs a precompiled header of its own.
set(PARLEY_plain_test_OPTIONS $<$<CONFIG:Release>:-O0>)
set(PARLEY_optimized_test_OPTIONS $<$<CONFIG:Release>:-O1>)
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/empty.cc CONTENT "")
foreach(kind plain optimized)
  set(target parley_precompiled_${kind}_tests)
  add_library(${target} OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
  target_link_libraries(${target} PRIVATE parley_proto GTest::gmock)
  target_compile_options(${target} PRIVATE ${PARLEY_${kind}_test_OPTIONS})
  target_precompile_headers(${target} PRIVATE
    ${PROJECT_SOURCE_DIR}/common/precompiled/messages.h <gmock/gmock.h> <gtest/gtest.h>)
endforeach()

# parley_compile_as_test(TARGET [OPTIMIZED]): gives a target the options above. OPTIMIZED is for
# test code that computes for seconds, and does not apply to builds with a sanitizer.
function(parley_compile_as_test target)
  set(kind plain)
  if(OPTIMIZED IN_LIST ARGN AND NOT PARLEY_SANITIZE)
    set(kind optimized)
  endif()
  target_compile_options(${target} PRIVATE ${PARLEY_${kind}_test_OPTIONS})
  # The header serves only targets with its macros, also those that do not use protobuf.
  target_compile_definitions(${target} PRIVATE
    $<TARGET_PROPERTY:protobuf::libprotobuf,INTERFACE_COMPILE_DEFINITIONS>)
  target_precompile_headers(${target} REUSE_FROM parley_precompiled_${kind}_tests)
endfunction()

# gold links a test program in a quarter of GNU ld's time. Newer systems may not have it,
# and it warns about AddressSanitizer's symbols.
if(NOT CMAKE_TOOLCHAIN_FILE AND NOT PARLEY_SANITIZE)
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=gold PARLEY_HAS_GOLD)
endif()

# What runs under the thread sanitizer: gRPC itself is not instrumented.
add_custom_target(tsan_tests)
set(PARLEY_TSAN_OPTIONS
  TSAN_OPTIONS=path_list_append:suppressions=${PROJECT_SOURCE_DIR}/tests/tsan_suppressions.txt)
# The suite `sanitizers` has the parsers' tests, the state machines' tests and the fault schedules.
add_custom_target(parser_tests)
add_custom_target(machine_tests)

# parley_test(NAME SOURCES ... LIBS ... [MORE ...] [TIMEOUT SECONDS] [TSAN] [PARSERS] [MACHINES]
# [OPTIMIZED]): a GoogleTest program and its tests; TSAN, PARSERS and MACHINES add it to those above.
# MORE lists GoogleTest patterns of long cases. These run as NAME.more, in the suite `faults`.
# A test that takes a minute or more has a COST, its seconds: it begins first, so
# that nobody waits for it alone. Timeouts are for machines that do more besides.
function(parley_test name)
  cmake_parse_arguments(arg "TSAN;PARSERS;MACHINES;OPTIMIZED" "TIMEOUT" "SOURCES;LIBS;MORE" ${ARGN})
  if(NOT arg_TIMEOUT)
    set(arg_TIMEOUT 600)
  endif()
  if(PARLEY_SANITIZE)
    math(EXPR arg_TIMEOUT "4 * ${arg_TIMEOUT}")
  endif()
  add_executable(${name} ${arg_SOURCES})
  if(arg_OPTIMIZED)
    set(optimized OPTIMIZED)
  endif()
  parley_compile_as_test(${name} ${optimized})
  target_link_libraries(${name} PRIVATE ${arg_LIBS} GTest::gmock_main)
  target_link_options(${name} PRIVATE $<$<BOOL:${PARLEY_HAS_GOLD}>:-fuse-ld=gold>)
  if(PARLEY_CORE)
    file(STRINGS ${PROJECT_SOURCE_DIR}/tests/core/needs_modules.txt left_out REGEX "^[A-Z]")
    string(JOIN : left_out ${left_out} ${arg_MORE})
    add_test(NAME ${name} COMMAND ${name} --gtest_filter=-${left_out})
  elseif(arg_MORE)
    list(JOIN arg_MORE : more)
    add_test(NAME ${name} COMMAND ${name} --gtest_filter=-${more})
    add_test(NAME ${name}.more COMMAND ${name} --gtest_filter=${more})
    # GoogleTest succeeds if a filter matches nothing.
    set_tests_properties(${name}.more PROPERTIES COST 100 FAIL_REGULAR_EXPRESSION "Running 0 tests")
    set(more_test ${name}.more)
  else()
    add_test(NAME ${name} COMMAND ${name})
  endif()
  set_tests_properties(${name} ${more_test} PROPERTIES TIMEOUT ${arg_TIMEOUT}
    ENVIRONMENT_MODIFICATION ${PARLEY_TSAN_OPTIONS})
  # At the folder's end, so that the label survives if the caller sets others.
  cmake_language(EVAL CODE
    "cmake_language(DEFER CALL set_property TEST ${name} APPEND PROPERTY LABELS quick)")
  if(arg_TSAN)
    set_property(TEST ${name} APPEND PROPERTY LABELS tsan)
    add_dependencies(tsan_tests ${name})
  endif()
  if(arg_PARSERS)
    set_property(TEST ${name} APPEND PROPERTY LABELS parsers)
    add_dependencies(parser_tests ${name})
    if(PARLEY_SANITIZE)  # The suite begins with these, because CI may end it early.
      set_property(TEST ${name} PROPERTY COST 1000)
    endif()
  endif()
  if(arg_MACHINES)
    set_property(TEST ${name} APPEND PROPERTY LABELS machines)
    add_dependencies(machine_tests ${name})
  endif()
endfunction()

# parley_process_tests(FILE ... [WITH WORD ...] [BUT TEST ...] [TIMEOUT SECONDS] [ONNXRUNTIME]): a test for
# each test_... of these files of unittest, called FOLDER.FILE.TEST, so that they
# run side by side: what takes long in them is waiting. WITH: what the files are
# started with beside the folder of the programs.
# With SERVERS, they get the label `servers`, which puts them into that suite.
function(parley_process_tests)
  cmake_parse_arguments(arg "ONNXRUNTIME;SERVERS" "TIMEOUT" "WITH;BUT" ${ARGN})
  if(NOT arg_TIMEOUT)
    set(arg_TIMEOUT 600)
  endif()
  get_filename_component(folder ${CMAKE_CURRENT_BINARY_DIR} NAME)
  foreach(file IN LISTS arg_UNPARSED_ARGUMENTS)
    set(path ${CMAKE_CURRENT_SOURCE_DIR}/${file}_test.py)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
    file(STRINGS ${path} lines REGEX "^    def test_")
    foreach(line IN LISTS lines)
      string(REGEX REPLACE "^    def (test_[A-Za-z0-9_]+).*" "\\1" test "${line}")
      if(test IN_LIST arg_BUT)
        continue()
      endif()
      set(name ${folder}.${file}.${test})
      add_test(NAME ${name} COMMAND ${PARLEY_PYTHON} ${path} ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}
        ${arg_WITH} -k *.${test} WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
      set_tests_properties(${name} PROPERTIES TIMEOUT ${arg_TIMEOUT} SKIP_REGULAR_EXPRESSION "OK \\(skipped=")
      if(arg_SERVERS)
        set_property(TEST ${name} APPEND PROPERTY LABELS servers)
      endif()
      if(arg_ONNXRUNTIME)
        parley_needs_onnxruntime(${name})
      endif()
    endforeach()
  endforeach()
endfunction()

# parley_script_test(NAME [FILE FILE] [WITH WORD ...] [PROPERTIES NAME VALUE ...]): one test that
# runs a whole Python file, by default NAME.py, with the folder of the programs and these words.
function(parley_script_test name)
  cmake_parse_arguments(arg "" "FILE" "WITH;PROPERTIES" ${ARGN})
  if(NOT arg_FILE)
    set(arg_FILE ${name}.py)
  endif()
  add_test(NAME ${name} COMMAND ${PARLEY_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/${arg_FILE}
    ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${arg_WITH})
  set_tests_properties(${name} PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 ${arg_PROPERTIES})
endfunction()

# Tests of exported models: ONNX Runtime is fetched for them first.
set(PARLEY_TEST_ONNXRUNTIME ${CMAKE_CURRENT_BINARY_DIR}/onnxruntime)
add_test(NAME install_onnxruntime
  COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/exported/install_onnxruntime.sh ${PARLEY_TEST_ONNXRUNTIME})
set_tests_properties(install_onnxruntime PROPERTIES
  FIXTURES_SETUP onnxruntime SKIP_RETURN_CODE 77 TIMEOUT 300)
function(parley_needs_onnxruntime)
  set_property(TEST ${ARGN} APPEND PROPERTY FIXTURES_REQUIRED onnxruntime)
  set_property(TEST ${ARGN} APPEND PROPERTY
    ENVIRONMENT PARLEY_ONNXRUNTIME=${PARLEY_TEST_ONNXRUNTIME})
endfunction()

# Tests that need PyTorch or other packages from PyPI have the label `pypi`. They
# share a virtual environment of several gigabytes, so ./check leaves them out.
set(PARLEY_TEST_VENV ${PROJECT_SOURCE_DIR}/build/venv)
add_test(NAME install_pypi
  COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/python/install_pypi.sh ${PARLEY_TEST_VENV})
set_tests_properties(install_pypi PROPERTIES FIXTURES_SETUP pypi LABELS pypi TIMEOUT 1800)
function(parley_needs_pypi)
  set_property(TEST ${ARGN} APPEND PROPERTY FIXTURES_REQUIRED pypi)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS pypi)
  # The packages come without bytecode, so Python must cache it. It does so outside the source
  # folders, which other tests copy at the same time.
  set_property(TEST ${ARGN} APPEND PROPERTY
    ENVIRONMENT_MODIFICATION PATH=path_list_prepend:${PARLEY_TEST_VENV}/bin
    PYTHONDONTWRITEBYTECODE=unset: PYTHONPYCACHEPREFIX=set:${PARLEY_TEST_VENV}/pycache)
endfunction()

# In these tests, Parley's programs start a Python that has DuckDB and Flower.
function(parley_starts_pypi_python)
  parley_needs_pypi(${ARGN})
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS servers)
  set_property(TEST ${ARGN} APPEND PROPERTY ENVIRONMENT
    PARLEY_PYTHON=${PARLEY_TEST_VENV}/bin/python PARLEY_APP_PYTHON=${PARLEY_TEST_VENV}/bin/python)
endfunction()

set(PARLEY_UNIT ${CMAKE_CURRENT_SOURCE_DIR}/unit)
foreach(folder support unit core faults)
  add_subdirectory(${folder})
endforeach()
if(PARLEY_CORE)
  return()
endif()

# These use the whole product.
foreach(folder style suites conformance python integration docs browser rules fuzz package bench)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
foreach(module IN LISTS PARLEY_MODULES)
  set(CMAKE_DIRECTORY_LABELS ${module})  # tests/suites/table.py selects by it.
  add_subdirectory(${PROJECT_SOURCE_DIR}/modules/${module}/tests ${module})
endforeach()
unset(CMAKE_DIRECTORY_LABELS)

# No quick test needs these, so only the target `test_programs` builds them.
add_custom_target(test_programs)
foreach(target idle-clients idle-peer packet-relay rows-client stop-at)
  if(TARGET ${target})
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
    add_dependencies(test_programs ${target})
  endif()
endforeach()
