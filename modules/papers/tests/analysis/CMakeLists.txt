parley_test(analysis_test TSAN OPTIMIZED
  SOURCES centralized_descent_test.cc direction_spread_test.cc direction_test.cc exact_prox_test.cc
          implicit_bias_theory_test.cc least_norm_test.cc least_squares_test.cc
          logistic_minimum_test.cc margin_descent_test.cc max_margin_test.cc reference_test.cc
          signed_rows_test.cc span_steps_test.cc
  LIBS parley_analysis parley_test_support Eigen3::Eigen)
# conda-forge does not have LIBLINEAR.
if(NOT CMAKE_TOOLCHAIN_FILE MATCHES conda)
  target_sources(analysis_test PRIVATE liblinear_test.cc)
  target_link_libraries(analysis_test PRIVATE linear)
endif()
