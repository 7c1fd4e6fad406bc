parley_test(model_test
  SOURCES clipped_sum_test.cc derivatives_test.cc lbfgs_test.cc local_solver_test.cc
          log_linear_test.cc models_test.cc parameters_test.cc sketch_test.cc
  LIBS parley_model parley_test_support parley_data)
