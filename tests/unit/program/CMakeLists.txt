parley_test(program_test
  SOURCES election_test.cc outcome_test.cc service_status_test.cc watchdog_test.cc
  LIBS parley_client_program parley_server_program parley_test_support)
