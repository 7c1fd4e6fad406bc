parley_test(kernels_test
  SOURCES kernels_test.cc elementary_test.cc images_test.cc portable_kernels_test.cc
  LIBS parley_base parley_kernels)

# An instrumented build has functions of its own in every object.
if(NOT PARLEY_SANITIZE)
  add_test(NAME kernels_symbols_test
    COMMAND ${CMAKE_COMMAND} -DNM=${CMAKE_NM}
      "-DOBJECTS=$<TARGET_OBJECTS:parley_kernels>"
      -P ${CMAKE_CURRENT_SOURCE_DIR}/check_symbols.cmake)
  set_tests_properties(kernels_symbols_test PROPERTIES LABELS quick)
endif()
