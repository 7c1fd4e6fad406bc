parley_test(noise_test
  SOURCES accountant_test.cc discrete_gaussian_test.cc noise_test.cc
  LIBS parley_privacy)
parley_test(secure_sum_test MACHINES
  SOURCES follow_up_test.cc mask_vectors_test.cc secure_client_test.cc sum_parts_test.cc
  LIBS parley_client_privacy parley_server_aggregators parley_test_support)
