parley_test(base_test TSAN PARSERS
  SOURCES child_process_test.cc clock_test.cc executor_test.cc flags_test.cc inflow_test.cc json_test.cc lifetime_test.cc machine_test.cc
          handoff_test.cc name_pattern_test.cc nearest_test.cc printable_test.cc random_test.cc service_manager_test.cc shell_word_test.cc
          stop_signals_test.cc utf8_test.cc visible_text_test.cc wake_timer_test.cc xxh3_test.cc
  LIBS parley_base parley_test_support)
