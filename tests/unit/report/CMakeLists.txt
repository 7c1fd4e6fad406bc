parley_test(report_test PARSERS
  SOURCES average_direction_words_test.cc
    conservation_test.cc direction_facts_test.cc event_file_test.cc html_report_test.cc metrics_log_test.cc run_history_test.cc
    divergence_watch_test.cc run_warnings_test.cc
  LIBS parley_report parley_test_support)
target_compile_definitions(report_test PRIVATE
  PARLEY_SCHEMA="${PROJECT_SOURCE_DIR}/server/store/SCHEMA.md")
