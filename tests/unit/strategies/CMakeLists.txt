parley_test(strategies_test
  SOURCES aggregator_test.cc server_optimizer_test.cc strategy_test.cc whole_update_test.cc
  LIBS parley_server_aggregators parley_setup parley_test_support)
