parley_test(dp_client_test
  SOURCES answers_test.cc audit_test.cc budget_test.cc fields_test.cc history_test.cc ledger_file_test.cc
          dataset_budget_test.cc receipt_test.cc ../session/session_machine_fixture.cc
  LIBS parley_cli parley_client_session parley_test_support)
