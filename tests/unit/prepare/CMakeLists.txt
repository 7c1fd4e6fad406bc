parley_test(prepare_test
  SOURCES prepare_test.cc quantiles_test.cc site_checks_test.cc
  LIBS parley_prepare parley_base)
