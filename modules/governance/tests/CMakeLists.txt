parley_test(offer_test TSAN MACHINES
  SOURCES datasets_test.cc fit_requests_test.cc offer_review_test.cc record_test.cc
          gate_test.cc ${PARLEY_UNIT}/session/session_driver_fixture.cc
          ${PARLEY_UNIT}/session/session_machine_fixture.cc
  LIBS parley_client_session parley_client_state parley_test_support)

parley_test(disclosure_test TSAN
  SOURCES column_checks_test.cc gated_trainer_test.cc planted_patient_test.cc study_plan_test.cc
  LIBS parley_client_session parley_client_state parley_test_support)
target_compile_definitions(disclosure_test PRIVATE
  PARLEY_FIELD_CLASSES="${CMAKE_CURRENT_SOURCE_DIR}/field_classes.txt")

parley_process_tests(approval default_sites joined_choice one_approval plan_request planted_commands record)
set(python_site governance.record.test_a_python_client)
set_property(TEST ${python_site} APPEND PROPERTY FIXTURES_REQUIRED python_package)
set_property(TEST ${python_site} APPEND PROPERTY
  ENVIRONMENT PYTHONPATH=${PROJECT_BINARY_DIR}/tests/python/site)
