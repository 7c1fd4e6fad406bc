parley_test(csv_test TSAN PARSERS
  SOURCES csv_layout_test.cc csv_question_test.cc csv_test.cc table_file_test.cc
  LIBS parley_tables parley_test_support PkgConfig::SQLITE)
parley_test(prepare_test
  SOURCES prepare_test.cc quantiles_test.cc set_sketch_test.cc site_checks_test.cc
  LIBS parley_prepare parley_base)
parley_test(private_survey_test
  SOURCES class_labels_test.cc codes_test.cc declared_order_test.cc magnitudes_test.cc dp_survey_test.cc
          provenance_test.cc secure_survey_test.cc
  LIBS parley_survey parley_test_support)
parley_test(question_test PARSERS SOURCES formula_test.cc question_test.cc survey_test.cc
  LIBS parley_costs parley_test_support)
target_compile_definitions(question_test PRIVATE
  PARLEY_FORMULA_DESIGNS="${CMAKE_CURRENT_SOURCE_DIR}/formula_designs.R")
parley_test(survey_machine_test TSAN MACHINES
  SOURCES survey_machine_test.cc survey_questions_test.cc
  LIBS parley_server_algorithms parley_client_session parley_test_support)

parley_process_tests(bad_data data data_doubts datasets expressions headers prepare private_survey
  provenance queries same_table table_checks typed_table)
parley_starts_pypi_python(
  tables.headers.test_evident_and_confirmed_headers_are_offered
  tables.headers.test_no_row_is_offered
  tables.queries.test_a_plans_sql_has_the_limits_of_its_inputs
  tables.queries.test_a_plans_sql_runs_only_while_its_text_is_approved
  tables.queries.test_gossip_and_check_in_runs_train_on_a_query
  tables.queries.test_withdrawing_a_plan_ends_its_query_until_it_is_approved_again
  tables.typed_table.test_sql)
# Each is one test, because importing pandas or starting R takes longer than any of its cases.
parley_script_test(declared_levels_test)
parley_script_test(formula_test)
parley_script_test(tables_test)

foreach(test duckdb_test postgres_test table_files_test)
  add_test(NAME ${test} COMMAND ${PARLEY_TEST_VENV}/bin/python
    ${CMAKE_CURRENT_SOURCE_DIR}/${test}.py ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  set_tests_properties(${test} PROPERTIES TIMEOUT 600 LABELS servers)
  parley_needs_pypi(${test})
endforeach()
add_test(NAME oldest_table_packages COMMAND sh ${CMAKE_CURRENT_SOURCE_DIR}/oldest_packages.sh
  ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${CMAKE_CURRENT_BINARY_DIR}/venv)
set_tests_properties(oldest_table_packages PROPERTIES TIMEOUT 1800)
