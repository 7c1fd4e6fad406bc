parley_test(studies_test TSAN
  SOURCES cells_test.cc study_progress_test.cc study_results_test.cc
          study_runner_test.cc implicit_bias_findings_test.cc report_page_test.cc
  LIBS parley_studies parley_test_support)
target_compile_definitions(studies_test PRIVATE
  PARLEY_EXAMPLES="${PROJECT_SOURCE_DIR}/examples")
