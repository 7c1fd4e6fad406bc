parley_test(sdk_test
  SOURCES builtin_trainer_test.cc dp_sgd_test.cc local_algorithms_test.cc private_rows_test.cc
          same_rows_test.cc
  LIBS parley_client_sdk parley_client_session parley_measures parley_test_support)
