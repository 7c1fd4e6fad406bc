parley_test(store_test PARSERS
  SOURCES checkpoint_test.cc journal_test.cc recorded_run_test.cc
          resumed_run_test.cc run_store_test.cc
  LIBS parley_server_store parley_server_strategies parley_test_support)
target_compile_definitions(store_test PRIVATE
  PARLEY_SCHEMA="${PROJECT_SOURCE_DIR}/server/store/SCHEMA.md")
