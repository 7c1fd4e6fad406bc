parley_test(registry_test MACHINES
  SOURCES misfits_test.cc registry_test.cc
  LIBS parley_server_registry parley_test_support)
