parley_test(staging_test TSAN
  SOURCES region_pool_test.cc staging_test.cc
  LIBS parley_server_transfer parley_test_support)
