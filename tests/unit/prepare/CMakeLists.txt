parley_test(prepare_test
  SOURCES prepare_test.cc quantiles_test.cc
  LIBS parley_prepare parley_base)
parley_test(site_checks_test
  SOURCES site_checks_test.cc
  LIBS parley_prepare parley_base)
