parley_test(description_test TSAN
  SOURCES describer_test.cc description_test.cc pooled_rows_test.cc validation_test.cc
  LIBS parley_statistics parley_base)
parley_test(intervals_test
  SOURCES fit_summary_test.cc intervals_test.cc mean_interval_test.cc
  LIBS parley_statistics parley_analysis parley_test_support)

parley_process_tests(choice newton pinned_study unequal_sites validation)
# Each is one test, because importing pandas or starting R takes longer than any of its cases.
parley_script_test(describe_test)
parley_script_test(describe_reference_test)
parley_script_test(fit_analyses_test)
parley_script_test(fit_command_test)
parley_script_test(site_results_test)
parley_script_test(recipes_test WITH 8 PROPERTIES COST 60 TIMEOUT 900)
