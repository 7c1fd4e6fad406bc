parley_test(stages_test SOURCES stage_table_test.cc task_stage_test.cc
  LIBS parley_client_session parley_test_support)
