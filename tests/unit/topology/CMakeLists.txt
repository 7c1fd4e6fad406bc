add_library(parley_test_matrix STATIC matrix.cc)
target_link_libraries(parley_test_matrix PUBLIC parley_topology parley_test_support)
parley_compile_as_test(parley_test_matrix OPTIMIZED)

parley_test(topology_test TSAN
  SOURCES base_test.cc cost_model_test.cc drawing_test.cc errors_test.cc hash_test.cc schedule_test.cc spectrum_test.cc
  LIBS parley_test_matrix)
