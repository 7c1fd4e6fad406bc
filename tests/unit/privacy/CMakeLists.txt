parley_test(noise_test
  SOURCES accountant_test.cc discrete_gaussian_test.cc noise_test.cc
  LIBS parley_privacy)
